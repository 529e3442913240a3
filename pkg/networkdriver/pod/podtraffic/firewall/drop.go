// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// LogGroup is the group of nfnetlink_log that gets each dropped packet while a socket in the pod's network namespace
// listens to it. The packet's mark is its [traffic.Cause], and the prefix is the name of the table.
const LogGroup = 7468

// counterName keeps the names that release 0.11.0 gave the counters of policies.
func counterName(cause traffic.Cause) string {
	switch cause {
	case traffic.PolicyIngress:
		return "ingress-drops"
	case traffic.PolicyEgress:
		return "egress-drops"
	}
	return cause.String()
}

// deny drops a packet of a connection that the direction does not allow.
func (b *builder) deny(d netpolicy.Direction) part {
	if d == netpolicy.Ingress {
		return b.drop(traffic.PolicyIngress)
	}
	return b.drop(traffic.PolicyEgress)
}

// drop ends a rule. It counts the packet, and leaves the rest to one chain, for which the mark carries the cause.
func (b *builder) drop(cause traffic.Cause) part {
	if !slices.Contains(b.counted, cause) { // A counter that exists keeps its value.
		b.counted = append(b.counted, cause)
		b.AddObj(&nftables.CounterObj{Table: b.table, Name: counterName(cause)})
	}
	count := part{&expr.Objref{Type: unix.NFT_OBJECT_COUNTER, Name: counterName(cause)}}
	if b.kernel == (Kernel{}) {
		return append(count, discard()...)
	}
	if b.dropped == nil {
		b.dropped = b.chain("dropped")
		b.recordDrops(b.dropped)
	}
	return slices.Concat(count, part{
		&expr.Immediate{Register: register, Data: markOf(cause)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: register},
	}, goTo(b.dropped))
}

func markOf(cause traffic.Cause) []byte { return binary.NativeEndian.AppendUint32(nil, uint32(cause)) }

func discard() part { return part{&expr.Verdict{Kind: expr.VerdictDrop}} }

func (b *builder) recordDrops(chain *nftables.Chain) {
	if b.kernel.Logs {
		b.rule(chain, part{&expr.Log{
			Key: 1<<unix.NFTA_LOG_GROUP | 1<<unix.NFTA_LOG_PREFIX, Group: LogGroup, Data: []byte(b.table.Name),
		}})
	}
	if b.kernel.KeepsExamples {
		b.keepExamples(chain)
	}
	b.rule(chain, discard())
}
