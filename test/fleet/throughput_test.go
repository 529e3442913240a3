// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// BenchmarkThroughput compares TCP between two ordinary pods of one node with that under another agent. No NIC
// takes part, so the rules against forged frames have their largest share of the time.
func BenchmarkThroughput(b *testing.B) {
	testenv.Privileged(b)
	if *otherAgent == "" {
		b.Skip("it needs the flag -compare")
	}
	c := startCluster(b)
	driver := c.installRealDriver(netip.MustParsePrefix(peersSubnet))
	var steps []testenv.Step
	for i, program := range []string{*agentProgram, *otherAgent} {
		node := c.addRealNode(fmt.Sprint("node-", i))
		driver.startAgent(node, program)
		steps = append(steps, driver.newTransfer(node, 65535), driver.newTransfer(node, 1))
	}
	took := testenv.Medians(b, steps...)
	b.ReportMetric(took[2]/took[0], "throughput-ratio")
	b.ReportMetric(took[3]/took[1], "without-GSO")
}

// newTransfer connects two new pods. The kernel passes up to that many segments of the sender as one packet.
func (d *realDriver) newTransfer(node *realNode, segments int) testenv.Step {
	from, to := d.newSandbox(node), d.newSandbox(node)
	var address netip.Addr
	for _, s := range []*sandbox{from, to} {
		d.place(s, metav1.NamespaceDefault, network, 1)
		require.NoError(d.tb, d.start(s))
		address, _ = s.awaitAddress() // It has succeeded in start.
	}
	testenv.IP(d.tb, from.path, fmt.Sprint("link set ", podIfName, " gso_max_segs ", segments))
	listener, err := testenv.InNetNS(to.path, func() (net.Listener, error) { return net.Listen("tcp4", address.String()+":0") })
	require.NoError(d.tb, err)
	defer listener.Close()
	client, err := testenv.InNetNS(from.path, func() (net.Conn, error) { return net.Dial("tcp4", listener.Addr().String()) })
	require.NoError(d.tb, err)
	server, err := listener.Accept()
	require.NoError(d.tb, err)
	d.tb.Cleanup(func() {
		_ = client.Close()
		_ = server.Close()
	})
	buffer := make([]byte, 60<<10)
	return func() func() {
		for range 200 {
			_, err := client.Write(buffer)
			require.NoError(d.tb, err)
			_, err = io.ReadFull(server, buffer)
			require.NoError(d.tb, err)
		}
		return func() {}
	}
}
