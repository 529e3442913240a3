// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

// bucket has the sizes of a token bucket filter in bytes, and its rate in bytes per second.
type bucket struct {
	rate         uint64
	burst, queue uint32
	// hasPriorities is true if urgent packets overtake others. Such a queue counts packets, and the policer its bytes.
	hasPriorities bool
}

// The packet sizes that the buckets are made for. A queue segments a GSO packet that exceeds its burst.
const (
	// outgoingPacket is a whole GSO packet with the headers of its segments. TCP limits what a socket has in the queue
	// only for whole packets. It would otherwise overflow the queue, and its lost packets would use up the policer's rate.
	outgoingPacket = 72 << 10
	// incomingPacket keeps that queue short, because no sender learns of the packets that wait there.
	incomingPacket = 16 << 10
)

const (
	// tcpPackets is how many whole packets a queue should hold for TCP.
	tcpPackets = 4
	// priorityPackets is long, because TCP closes a connection whose packets never find room. A few other connections
	// can keep a short queue full.
	priorityPackets = 1000
	// minAllowance is the least rate for incoming DHCP and probes, in bits per second.
	minAllowance = 32_000
)

// bucketFor allows a burst of 10 ms, which makes up for late timers, and a queue of 25 ms or of the least bytes.
func bucketFor(bits, packet, leastQueue uint64) bucket {
	rate := bits / 8
	return bucket{
		rate:  rate,
		burst: uint32(min(max(rate/100, packet), 1<<30)),
		queue: uint32(min(max(rate/40, leastQueue), 4<<20)),
	}
}

// outgoingBucket has priorities if the bytes that TCP needs take over a second. Only then can the policer keep the
// queue to those bytes, because it lets the traffic of one second pass at once.
func outgoingBucket(bits uint64) bucket {
	b := bucketFor(bits, outgoingPacket, tcpPackets*outgoingPacket)
	b.hasPriorities = b.rate != 0 && uint64(b.queue) > b.rate
	return b
}

// policerBurst returns what the policer allows beyond the traffic of one second.
func (b bucket) policerBurst() uint32 {
	if b.hasPriorities {
		return b.burst + b.queue - uint32(b.rate)
	}
	return min(b.burst, b.queue) + b.queue
}

// incomingBucket has room for TCP's packets as far as they take 100 ms, and always for one.
func incomingBucket(bits uint64, mtu int) bucket {
	const headers = 128
	packet := uint64(max(incomingPacket, mtu+headers))
	return bucketFor(bits, packet, max(packet, min(bits/8/10, tcpPackets*packet)))
}

// allowanceFor returns the rate that incoming DHCP and probes get beside a limit. Both are in bits per second. It grows
// with the limit because their queue drops its excess, also while the other queue is empty.
func allowanceFor(bits uint64) uint64 {
	if bits == 0 {
		return 0
	}
	return max(minAllowance, bits/100)
}
