// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	// serveOwnName runs a DNS server that answers a [dnsClient] with the name of its pod.
	serveOwnName = `/usr/sbin/dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --txt-record=who.test,$(hostname)`
	// askInterval makes a client ask 50 times a second.
	askInterval = 20 * time.Millisecond
)

// dnsClient is a host on the nodes' switch that keeps asking one address which pod is there. Its socket is connected,
// so only a reply from that address counts.
type dnsClient struct {
	e    *T
	stop func()

	mu sync.Mutex // guards answers
	// answers has the pod that has answered each question, or "".
	answers []string
}

// startDNSClient asks until the test ends, for at most 20 minutes. from may be empty.
func (e *T) startDNSClient(from, server string) *dnsClient {
	e.Helper()
	conn, err := testenv.InNetNS(e.NetNS(), func() (*net.UDPConn, error) {
		return net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(from)},
			net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(server), 53)))
	})
	require.NoError(e, err)
	question, err := (&dnsmessage.Message{Questions: []dnsmessage.Question{
		{Name: dnsmessage.MustNewName("who.test."), Type: dnsmessage.TypeTXT, Class: dnsmessage.ClassINET},
	}}).Pack()
	require.NoError(e, err)

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute) // The questions' IDs have 16 bits.
	var running sync.WaitGroup
	c := &dnsClient{e: e, stop: func() {
		cancel()
		conn.Close()
		running.Wait()
	}}
	e.Cleanup(c.stop)
	running.Go(func() { c.send(ctx, conn, question) })
	running.Go(func() { c.receive(ctx, conn) })
	return c
}

func (c *dnsClient) send(ctx context.Context, conn net.Conn, question []byte) {
	ticker := time.NewTicker(askInterval)
	defer ticker.Stop()
	for ; ctx.Err() == nil; <-ticker.C {
		c.mu.Lock()
		binary.BigEndian.PutUint16(question, uint16(len(c.answers)))
		c.answers = append(c.answers, "")
		c.mu.Unlock()
		_, _ = conn.Write(question) // A question that was not sent stays unanswered.
	}
}

func (c *dnsClient) receive(ctx context.Context, conn net.Conn) {
	buffer := make([]byte, 512)
	for ctx.Err() == nil {
		var m dnsmessage.Message
		length, err := conn.Read(buffer)
		if err != nil || m.Unpack(buffer[:length]) != nil || len(m.Answers) == 0 {
			continue
		}
		if text, ok := m.Answers[0].Body.(*dnsmessage.TXTResource); ok {
			c.mu.Lock()
			c.answers[m.ID] = text.TXT[0]
			c.mu.Unlock()
		}
	}
}

// mark returns the number of the next question.
func (c *dnsClient) mark() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.answers)
}

// since returns the pods that have answered from the mark on, once for each turn. lost is the time without answers up
// to the last answer.
func (c *dnsClient) since(mark int) (turns []string, lost time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var gap time.Duration
	for _, pod := range c.answers[mark:] {
		if pod == "" {
			gap += askInterval
			continue
		}
		lost += gap
		gap = 0
		turns = append(turns, pod)
	}
	return slices.Compact(turns), lost
}

// awaitAnswer waits until a new question gets an answer, and returns its pod.
func (c *dnsClient) awaitAnswer() (pod string) {
	c.e.Helper()
	mark := c.mark()
	c.e.eventually("an answer", func() string {
		turns, _ := c.since(mark)
		if len(turns) > 0 {
			pod = turns[len(turns)-1]
		}
		return problemIf(pod == "", "there is none")
	})
	return pod
}

func (c *dnsClient) await(pod string) {
	c.e.Helper()
	c.e.eventually("an answer from "+pod, func() string {
		answering := c.awaitAnswer()
		return problemIf(answering != pod, fmt.Sprint(answering, " answers"))
	})
}
