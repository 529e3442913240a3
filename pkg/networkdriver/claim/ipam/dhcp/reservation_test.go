// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// Both servers reserve 192.0.2.7 for reservedMAC.
const reservedMAC = "02:00:5e:10:00:07"

func startKea(t *testing.T, netns string) {
	testenv.Debian(t)
	kea, err := lab.DebianCommand(t.Context(), "kea-dhcp4-server", "usr/sbin/kea-dhcp4")
	require.NoError(t, err)
	dir := t.TempDir()
	config := filepath.Join(dir, "kea.conf")
	require.NoError(t, os.WriteFile(config, []byte(`{"Dhcp4": {
		"interfaces-config": {"interfaces": ["lan"], "service-sockets-max-retries": 100, "service-sockets-retry-wait-time": 100},
		"lease-database": {"type": "memfile", "persist": false}, "authoritative": true,
		"subnet4": [{"id": 1, "subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.50-192.0.2.99"}],
			"reservations": [{"hw-address": "`+reservedMAC+`", "ip-address": "192.0.2.7"}]}]}}`), 0o600))
	testenv.IP(t, netns, "address add 192.0.2.1/24 dev lan")
	cmd := testenv.Command(t, netns, append(kea, "-c", config)...)
	cmd.Env = append(os.Environ(), "KEA_PIDFILE_DIR="+dir, "KEA_LOCKFILE_DIR="+dir)
	cmd.Stderr = t.Output()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
}

// No pod releases its lease. The first one has a client identifier, as all leases of release 0.3.0 do.
func TestReservationSurvivesReplacedPod(t *testing.T) {
	for name, start := range map[string]func(*testing.T, string){
		"Kea": startKea, "dnsmasq": func(t *testing.T, netns string) { startDnsmasq(t, netns) },
	} {
		t.Run(name, func(t *testing.T) {
			pod, peer := testenv.Segment(t)
			testenv.IP(t, pod, "link set net1 address "+reservedMAC, "address add 192.0.2.7/24 dev net1")
			start(t, peer)
			step := Step{NewClient(slog.New(slog.DiscardHandler), nil)}
			for i, mac := range []string{"", reservedMAC, reservedMAC} {
				row := newRow(false)
				row.PodUID = kubetypes.UID(fmt.Sprint("pod", i))
				row.Config.MAC = mac
				row.Attachment.NetNS = pod
				for _, exchange := range []string{"first lease", "renewal", "renewal after a restart or a rollback"} {
					lease, err := step.Successor(t.Context(), row)
					require.NoError(t, err)
					require.NotNil(t, lease, "pod %d, %s", i, exchange)
					require.Equal(t, "192.0.2.7/24", lease.Address.String(), "pod %d, %s", i, exchange)
					row.Config = row.Config.WithLease(lease)
					if exchange == "renewal" {
						lease.ByMAC = false
						row.Config.MAC = ""
					}
				}
			}
		})
	}
}
