// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"errors"
	"sync"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// hasHook reports whether the kernel accepts any program at the hook. Some sandboxes refuse that even to root.
var hasHook = sync.OnceValue(func() bool {
	empty, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Type: ebpf.Tracing, AttachType: ebpf.AttachModifyReturn, AttachTo: hook, License: "Dual BSD/GPL",
		Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
	})
	if err != nil {
		return false
	}
	defer empty.Close()
	attached, err := link.AttachTracing(link.TracingOptions{Program: empty})
	return err == nil && attached.Close() == nil
})

// requireHook fails on an emulated node, whose kernel must run the real program.
func requireHook(t testing.TB) {
	onNode(t)
	if !hasHook() {
		testenv.LabPF(t)
		t.Fatal("the node's kernel accepts no program at " + hook)
	}
}

const loopback = 1

// loaderHere attaches the real program if the kernel has the hook. Otherwise, it attaches a program without effect to
// the loopback interface of the test's node. That shows the life of the link, the map and the pins, but no refusal.
func loaderHere() *loader {
	if hasHook() {
		return newLoader()
	}
	return &loader{load: func() (*ebpf.Collection, error) {
		return loadWithMap(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{
			asm.LoadMapPtr(asm.R1, 0).WithReference(mapName), asm.Mov.Imm(asm.R0, 0), asm.Return(),
		}}, nil)
	}, link: func(p *ebpf.Program) (link.Link, error) {
		return link.AttachTCX(link.TCXOptions{Program: p, Interface: loopback, Attach: ebpf.AttachTCXIngress})
	}}
}

// isRefused binds an AF_XDP socket without rings. Unless the program refuses that, AF_XDP itself finds it invalid.
// Without the hook, isRefused only reports whether an attached program lists the namespace.
func isRefused(t testing.TB, netns string) bool {
	if !hasHook() {
		return isListed(t, netns)
	}
	fd := socketIn(t, netns, unix.AF_XDP, unix.SOCK_RAW)
	defer unix.Close(fd)
	err := unix.Bind(fd, &unix.SockaddrXDP{Ifindex: loopback})
	require.Contains(t, []error{unix.EPERM, unix.EINVAL}, err)
	return errors.Is(err, unix.EPERM)
}

func isListed(t testing.TB, netns string) (listed bool) {
	attached, err := link.QueryPrograms(link.QueryOptions{Target: loopback, Attach: ebpf.AttachTCXIngress})
	require.NoError(t, err)
	for _, a := range attached.Programs {
		program, err := ebpf.NewProgramFromID(a.ID)
		if errors.Is(err, unix.ENOENT) { // The kernel was still detaching an earlier test's program.
			continue
		}
		require.NoError(t, err)
		defer program.Close()
		info, err := program.Info()
		require.NoError(t, err)
		ids, _ := info.MapIDs()
		namespaces, err := ebpf.NewMapFromID(ids[0])
		require.NoError(t, err)
		defer namespaces.Close()
		require.NoError(t, inNamespace(netns, func(cookie uint64) error {
			listed = listed || namespaces.Lookup(cookie, &listing{}) == nil
			return nil
		}))
	}
	return listed
}

func TestProgramRefusesOnlyXDP(t *testing.T) {
	requireHook(t)
	g := newGuard(t)
	pod := testenv.NetNS(t)
	control := testenv.NetNS(t)
	g.Deny("pod", pod)
	require.NoError(t, g.failure)
	require.True(t, isRefused(t, pod))
	require.False(t, isRefused(t, control))
	for family, address := range map[int]unix.Sockaddr{
		unix.AF_INET: &unix.SockaddrInet4{}, unix.AF_PACKET: &unix.SockaddrLinklayer{Ifindex: loopback},
	} {
		fd := socketIn(t, pod, family, unix.SOCK_DGRAM)
		require.NoError(t, errors.Join(unix.Bind(fd, address), unix.Close(fd)))
	}
}

// TestLifeOfTheRealProgram is skipped where these tests have used the stand-in, so that an emulated node repeats them.
func TestLifeOfTheRealProgram(t *testing.T) {
	requireHook(t)
	t.Run("container", TestFromTheChartsContainer)
	t.Run("last pod", TestProgramGoesWithTheLastPod)
	t.Run("next pod", TestNextPodGetsTheLoadedProgram)
	t.Run("earlier socket", TestOnlyAnEarlierSocketIsAGap)
}

func TestLayoutFollowsTheKernelsTypes(t *testing.T) {
	member := func(name string, offset btf.Bits, of btf.Type) btf.Member {
		return btf.Member{Name: name, Offset: 8 * offset, Type: of}
	}
	structure := func(members ...btf.Member) btf.Type { return &btf.Struct{Size: 4096, Members: members} }
	number := &btf.Int{Name: "u64", Size: 8}
	for cookie, wantErr := range map[string]string{"net_cookie": "", "other": "lacks the member net_cookie"} {
		net := &btf.Pointer{Target: structure(member("", 64, structure(member(cookie, 4000, number))))}
		possibleNet := &btf.Typedef{Name: "possible_net_t", Type: structure(member("net", 0, net))}
		common := structure(member("skc_family", 16, number), member("skc_net", 48, possibleNet))
		socket := structure(member("sk", 24, &btf.Pointer{Target: structure(member("__sk_common", 8, common))}))
		builder, err := btf.NewBuilder([]btf.Type{&btf.Func{Name: hook, Type: &btf.FuncProto{
			Return: number, Params: []btf.FuncParam{{Name: "sock", Type: &btf.Pointer{Target: socket}}},
		}}}, nil)
		require.NoError(t, err)
		kernel, err := builder.Spec()
		require.NoError(t, err)
		if found, err := layoutOf(kernel); wantErr != "" {
			require.ErrorContains(t, err, wantErr)
		} else {
			require.NoError(t, err)
			require.Equal(t, layout{sk: 24, family: 24, net: 56, cookie: 4064}, found)
		}
	}
}
