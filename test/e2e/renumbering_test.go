// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

const renumberingGuide = "Documentation/guides/change-subnet-or-vlan.md"

// TestRenumberingGuide follows the guide while a client behind the router keeps asking each address of the Service.
// This machine's kernel may lack VLANs, so the networks are untagged on two NICs. [TestPages] runs the guide with its
// VLANs.
func TestRenumberingGuide(t *testing.T) {
	e := chartOnNamespaces(t, 2)
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	for _, n := range e.nodes {
		e.onNode(n, "ip link set "+lab.Uplink+" up && ip link set "+lab.Uplink2+" up")
	}
	subnets := []string{"10.61.0.0/24", "10.62.0.0/24", "10.63.0.0/24"}
	for _, subnet := range subnets {
		testenv.IP(t, e.NetNS(), fmt.Sprintf("address add %s/24 dev br-uplink", netip.MustParsePrefix(subnet).Addr().Next()))
	}
	blocks := e.changed(e.blocksOf(renumberingGuide, docs.Block.Runs),
		"--vlan 61", "--macvlan "+lab.Uplink, "--vlan 63", "--macvlan "+lab.Uplink2,
		"/tmp/shop.yaml", filepath.Join(e.TempDir(), "shop.yaml"))

	client := &shopClient{e: e, answers: map[string]int{}}
	ctx, cancel := context.WithCancel(e.ctx)
	var running sync.WaitGroup
	stopClient := func() {
		cancel()
		running.Wait()
	}
	defer stopClient()
	e.followGuide(blocks, afterBlocks{
		"condition=Available": func(string) {
			e.eventually("the first answers", func() string {
				err := client.askAll()
				return problemIf(err != nil, fmt.Sprint(err))
			})
			running.Go(func() { client.run(ctx) })
		},
		"sed -i": func(out string) {
			require.Contains(e, out, "Network shop: Harmful (changes subnets)")
			require.Contains(e, out, "is in none of the subnets")
		},
		"--accept":           func(out string) { require.Contains(e, out, "Verdict: Safe") },
		"get endpointslices": func(out string) { require.Contains(e, out, "10.63.0.") },
		"ndev delete shop\n": func(string) { stopClient() },
	})

	t.Logf("Answers by subnet: %v", client.answers)
	assert.Empty(t, client.losses)
	for _, subnet := range subnets {
		assert.Positive(t, client.answers[subnet], "the answers from %s", subnet)
	}
}

// shopClient is a host behind the router. It reads the Service's EndpointSlices, as cluster DNS does.
type shopClient struct {
	e *T
	// answers counts the successful requests by the subnet of their server.
	answers map[string]int
	losses  []string
}

// run finishes its last round after ctx has ended, so that the end causes no loss.
func (c *shopClient) run(ctx context.Context) {
	for concurrency.Sleep(ctx, 250*time.Millisecond) {
		if err := c.askAll(); err != nil {
			c.losses = append(c.losses, fmt.Sprintf("%s: %v", time.Now().Format(time.TimeOnly), err))
		}
	}
}

// askAll sends one request to each ready endpoint. A Service without any is an error too.
func (c *shopClient) askAll() error {
	list, err := c.e.Client.DiscoveryV1().EndpointSlices(c.e.ns).
		List(c.e.ctx, metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=shop"})
	if err != nil {
		return err
	}
	var results []error
	for _, slice := range list.Items {
		for _, endpoint := range slice.Endpoints {
			if ptr.Deref(endpoint.Conditions.Ready, true) {
				results = append(results, c.ask(netip.MustParseAddr(endpoint.Addresses[0])))
			}
		}
	}
	if len(results) == 0 {
		return errors.New("the Service has no ready address")
	}
	return errors.Join(results...)
}

func (c *shopClient) ask(server netip.Addr) error {
	// The source is outside the pods' subnets, so that the reply needs their gateway.
	dialer := net.Dialer{
		Deadline: time.Now().Add(5 * time.Second), LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.e.RemoteAddress())},
	}
	conn, err := testenv.InNetNS(c.e.NetNS(), func() (net.Conn, error) {
		return dialer.Dial("tcp", netip.AddrPortFrom(server, 8080).String())
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(dialer.Deadline); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return err
	}
	answer, err := io.ReadAll(conn)
	if err != nil {
		return err
	}
	if !strings.Contains(string(answer), "Welcome") {
		return fmt.Errorf("%s has answered %q", server, answer)
	}
	c.answers[netip.PrefixFrom(server, 24).Masked().String()]++
	return nil
}
