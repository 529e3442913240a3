// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/invoke"
	"github.com/containernetworking/cni/pkg/types"
	current "github.com/containernetworking/cni/pkg/types/100"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// waitTimeout is the time limit for something that takes at most a second on an idle machine.
const (
	waitTimeout  = 30 * time.Second
	pollInterval = 20 * time.Millisecond
)

// built is the directory that plugins created.
var built string

// plugins builds this plugin and the plugins that it works with, and returns their directory.
var plugins = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "cni-bin-")
	if err != nil {
		return "", err
	}
	built = dir
	const module = "github.com/containernetworking/plugins/plugins/"
	for _, build := range []struct {
		in       string
		packages []string
	}{
		{"testdata/amd-host-device", []string{"."}},
		{"../../test/lab/components/cni", []string{module + "main/host-device", module + "ipam/static", module + "ipam/host-local", module + "meta/sbr"}},
	} {
		cmd := exec.Command("go", append([]string{"build", "-ldflags=-s -w", "-o", dir + "/"}, build.packages...)...)
		cmd.Dir = build.in
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return dir, fmt.Errorf("build plugins: %w\n%s", err, out)
		}
	}
	return dir, nil
})

func TestMain(m *testing.M) {
	code := m.Run()
	if built != "" {
		_ = os.RemoveAll(built)
	}
	os.Exit(code)
}

// testbed consists of a pod and a host whose NIC eth1 is connected to a port of a leaf switch.
type testbed struct {
	t               testing.TB
	host, leaf, pod *testNS
	bin             string // directory of the plugins
	stateDir        string
	cacheDir        string
	containerID     string
	ifName          string
}

const nicName, port = "eth1", "port"

func newTestbed(t testing.TB) *testbed {
	t.Helper()
	testenv.Privileged(t)
	bin, err := plugins()
	require.NoError(t, err)
	b := &testbed{
		t: t, host: newTestNS(t), leaf: newTestNS(t), pod: newTestNS(t), bin: t.TempDir(),
		stateDir: filepath.Join(t.TempDir(), "state"), cacheDir: t.TempDir(), containerID: "c1", ifName: "net1",
	}
	built, err := os.ReadDir(bin)
	require.NoError(t, err)
	for _, plugin := range built {
		require.NoError(t, os.Symlink(filepath.Join(bin, plugin.Name()), filepath.Join(b.bin, plugin.Name())))
	}
	b.node()
	b.host.veth(nicName, b.leaf, port)
	return b
}

// node writes the node configuration with the testbed's state directory, followed by the given fields.
func (b *testbed) node(fields ...string) {
	b.t.Helper()
	content := fmt.Sprintf(`{"stateDir": %q%s}`, b.stateDir, join(fields))
	require.NoError(b.t, os.WriteFile(filepath.Join(b.bin, "node.json"), []byte(content), 0o600))
}

// in returns a copy of the testbed for a subtest.
func (b *testbed) in(t *testing.T) *testbed {
	sub := *b
	host := *b.host
	host.t = t
	sub.t = t
	sub.host = &host
	return &sub
}

// plugin returns the configuration of the plugin under test, followed by the given fields.
func (b *testbed) plugin(fields ...string) string {
	return fmt.Sprintf(`{"type": %q, "device": %q, "logLevel": "debug"%s}`, Name, nicName, join(fields))
}

func join(fields []string) string {
	var out strings.Builder
	for _, f := range fields {
		out.WriteString(", " + f)
	}
	return out.String()
}

const sbr = `{"type": "sbr"}`

// list returns a network configuration that chains the plugins.
func (b *testbed) list(version string, plugins ...string) *libcni.NetworkConfigList {
	b.t.Helper()
	list, err := libcni.NetworkConfFromBytes([]byte(fmt.Sprintf(`{"cniVersion": %q, "name": "fabric", "plugins": [%s]}`,
		version, strings.Join(plugins, ", "))))
	require.NoError(b.t, err)
	return list
}

// runtime returns a client that calls the plugins as a container runtime does.
func (b *testbed) runtime() *libcni.CNIConfig {
	// Discard the plugins' logs. Tests that need a log call the plugin directly.
	quiet := &invoke.DefaultExec{RawExec: &invoke.RawExec{Stderr: io.Discard}}
	return libcni.NewCNIConfigWithCacheDir([]string{b.bin}, b.cacheDir, quiet)
}

func (b *testbed) conf() *libcni.RuntimeConf {
	return &libcni.RuntimeConf{ContainerID: b.containerID, NetNS: b.pod.path, IfName: b.ifName}
}

func (b *testbed) tryAdd(list *libcni.NetworkConfigList) (result *current.Result, err error) {
	err = b.host.try(func() error {
		raw, err := b.runtime().AddNetworkList(b.t.Context(), list, b.conf())
		if err != nil {
			return err
		}
		if raw.Version() != list.CNIVersion {
			return fmt.Errorf("result of version %s, want %s", raw.Version(), list.CNIVersion)
		}
		result, err = current.NewResultFromResult(raw)
		return err
	})
	return result, err
}

func (b *testbed) add(list *libcni.NetworkConfigList) *current.Result {
	b.t.Helper()
	result, err := b.tryAdd(list)
	require.NoError(b.t, err)
	return result
}

func (b *testbed) tryDel(list *libcni.NetworkConfigList) error {
	return b.host.try(func() error { return b.runtime().DelNetworkList(context.Background(), list, b.conf()) })
}

func (b *testbed) del(list *libcni.NetworkConfigList) {
	b.t.Helper()
	require.NoError(b.t, b.tryDel(list))
}

func (b *testbed) check(list *libcni.NetworkConfigList) error {
	return b.host.try(func() error { return b.runtime().CheckNetworkList(b.t.Context(), list, b.conf()) })
}

// requireRestored checks that the host has its earlier state and that no record or ownership remains.
func (b *testbed) requireRestored(before []string) {
	b.t.Helper()
	require.Equal(b.t, before, b.host.snapshot())
	require.Empty(b.t, b.recorded())
	require.Empty(b.t, b.owned())
}

// owned returns the keys of the NICs that the plugin owns, as other programs see them.
func (b *testbed) owned() []string {
	b.t.Helper()
	keys, err := b.owners().Owned(Name)
	require.NoError(b.t, err)
	return keys
}

func (b *testbed) owners() nicowner.Dir { return nicowner.Dir(filepath.Join(b.bin, "owners")) }

// recorded returns the names of the files in the directory of records.
func (b *testbed) recorded() []string {
	b.t.Helper()
	entries, err := os.ReadDir(filepath.Join(b.stateDir, "attachments"))
	if !errors.Is(err, os.ErrNotExist) {
		require.NoError(b.t, err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// rawCall describes a direct call of the plugin, with the environment that libcni would pass.
type rawCall struct {
	verb, containerID, ifName, netns string
	conf                             string
	path                             string // CNI_PATH; the default is the testbed's directory
}

func (b *testbed) command(c rawCall) *exec.Cmd {
	cmd := exec.Command(filepath.Join(b.bin, Name))
	if c.path == "" {
		c.path = b.bin
	}
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "CNI_COMMAND=" + c.verb, "CNI_CONTAINERID=" + c.containerID, "CNI_NETNS=" + c.netns,
		"CNI_IFNAME=" + c.ifName, "CNI_PATH=" + c.path,
	}
	cmd.Stdin = strings.NewReader(c.conf)
	return cmd
}

// run calls the plugin and returns its output and error object.
func (b *testbed) run(c rawCall) (stdout, stderr string, failure *types.Error) {
	b.t.Helper()
	var out, errs bytes.Buffer
	err := b.host.try(func() error {
		cmd := b.command(c)
		cmd.Stdout = &out
		cmd.Stderr = &errs
		return cmd.Run()
	})
	if err != nil {
		failure = &types.Error{}
		require.NoError(b.t, json.Unmarshal(out.Bytes(), failure), "%v: %s%s", err, out.String(), errs.String())
		require.NotZero(b.t, failure.Code)
	}
	return out.String(), errs.String(), failure
}

// single returns a configuration for calling the plugin without a chain.
func (b *testbed) single(fields ...string) string {
	return strings.Replace(b.plugin(fields...), "{", `{"cniVersion": "1.1.0", "name": "fabric", `, 1)
}

func (b *testbed) call(verb, conf string) rawCall {
	return rawCall{verb: verb, containerID: b.containerID, ifName: b.ifName, netns: b.pod.path, conf: conf}
}

// must calls the plugin, which must succeed, and returns what it logged.
func (b *testbed) must(verb, conf string) string {
	b.t.Helper()
	_, stderr, failure := b.run(b.call(verb, conf))
	require.Nil(b.t, failure, "%s: %v\n%s", verb, failure, stderr)
	return stderr
}

func prefixes(result *current.Result) (out []string) {
	for _, ip := range result.IPs {
		p, _ := netip.AddrFromSlice(ip.Address.IP)
		ones, _ := ip.Address.Mask.Size()
		out = append(out, netip.PrefixFrom(p.Unmap(), ones).String())
	}
	return out
}
