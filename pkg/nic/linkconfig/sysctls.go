// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Sysctls holds the sysctls of an interface. A key such as ipv6/accept_ra is in the family's conf directory, and is
// present only if the value differs from the default. A key such as ipv4/neigh/locktime is in the neigh directory.
type Sysctls map[string]string

const (
	ipv6MTU      = "ipv6/mtu"
	disableIPv6  = "ipv6/disable_ipv6"
	addrGenMode  = "ipv6/addr_gen_mode"
	stableSecret = "ipv6/stable_secret"
	// carrierTimeout is how long a link may take to get its carrier, and carrierPoll is how often that is checked.
	carrierTimeout, carrierPoll = 10 * time.Second, 50 * time.Millisecond
)

var (
	sysctlKey = regexp.MustCompile(`^(ipv[46](/neigh)?|mpls)/\w+$`)
	// autoconfKey matches the sysctls that decide which IPv6 addresses and routes the kernel adds by itself.
	autoconfKey = regexp.MustCompile(`^ipv6/(accept_ra.*|autoconf|addr_gen_mode|forwarding|use_tempaddr)$`)
	// unrecorded lists the sysctls that are not recorded: the secret (bug reports include the journal and would reveal
	// it), a read-only sysctl, and sysctls that repeat the value of another sysctl in a different unit.
	unrecorded = []string{"stable_secret", "mc_forwarding", "base_reachable_time", "retrans_time", "unres_qlen"}
)

func sysctlPath(root, ifName, key string) string {
	dir, name := path.Split(key)
	if !strings.HasSuffix(dir, "/neigh/") {
		dir += "conf"
	}
	return filepath.Join(root, dir, ifName, name)
}

func readValue(file string) (string, error) {
	value, err := os.ReadFile(file)
	return strings.TrimSpace(string(value)), err
}

// SetSysctl writes a sysctl file unless it has the value already. A write has side effects even if it changes nothing:
// the sysctl no longer follows its default.
func SetSysctl(file, value string) error {
	if now, err := readValue(file); err != nil || now == value {
		return err
	}
	return os.WriteFile(file, []byte(value), 0)
}

func readSysctls(root, ifName string) (s Sysctls, _ error) {
	for _, dir := range []string{"ipv4/", "ipv6/", "mpls/", "ipv4/neigh/", "ipv6/neigh/"} {
		files, err := os.ReadDir(sysctlPath(root, ifName, dir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the kernel may lack the family
			return nil, err
		}
		for _, f := range files {
			if slices.Contains(unrecorded, f.Name()) {
				continue
			}
			key := dir + f.Name()
			value, err := readValue(sysctlPath(root, ifName, key))
			if err != nil {
				return nil, err
			}
			if usual, err := defaultOf(root, key); err == nil && usual == value {
				continue
			}
			if s == nil {
				s = Sysctls{}
			}
			s[key] = value
		}
	}
	return s, nil
}

// defaultOf returns the value that an interface gets when it enters the namespace. It fails if that is unknown.
func defaultOf(root, key string) (string, error) {
	if strings.HasPrefix(key, "mpls/") {
		return "0", nil
	}
	return readValue(sysctlPath(root, "default", key))
}

// validate refuses keys that would resolve to a file outside the interface's directories.
func (s Sysctls) validate() error {
	for key := range s {
		if !sysctlKey.MatchString(key) {
			return fmt.Errorf("%.64q is not an interface sysctl", key)
		}
	}
	return nil
}

// hasOwnSecret reports whether the interface derives its IPv6 addresses from a secret other than the default one.
func hasOwnSecret(root, ifName string) bool {
	const stablePrivacy = "2" // IN6_ADDR_GEN_MODE_STABLE_PRIVACY
	// Reading a secret fails if none is set.
	mode, _ := readValue(sysctlPath(root, ifName, addrGenMode))
	secret, _ := readValue(sysctlPath(root, ifName, stableSecret))
	usual, _ := defaultOf(root, stableSecret)
	return mode == stablePrivacy && secret != usual
}

// RestoreSysctls restores the sysctls and the IPv6 token of a link that is back on the host. It continues after a
// failure. Call it before adding addresses: the link has come up with the default sysctls, so RestoreSysctls may
// have to restart IPv6 on the link to remove what the kernel has configured since then.
func (c *Config) RestoreSysctls(ctx context.Context, conn *rtlink.Conn, link netlink.Link, root string) error {
	attrs := link.Attrs()
	file := func(key string) string { return sysctlPath(root, attrs.Name, key) }
	token, err := readToken(conn, attrs.Index)
	errs := []error{err}
	needsToken := c.Token.IsValid() && token != c.Token
	restart := needsToken
	for key, want := range c.Sysctls {
		if now, err := readValue(file(key)); err == nil && now != want && autoconfKey.MatchString(key) {
			restart = true
		}
	}
	if restart {
		errs = append(errs, SetSysctl(file(disableIPv6), "1"))
	}
	if needsToken { // the kernel accepts a token only while accept_ra is on, which it is by default
		needsToken = setToken(conn, attrs.Index, c.Token) != nil
	}
	for _, key := range slices.Sorted(maps.Keys(c.Sysctls)) {
		if key != disableIPv6 && key != ipv6MTU {
			errs = append(errs, SetSysctl(file(key), c.Sysctls[key]))
		}
	}
	if needsToken {
		errs = append(errs, setToken(conn, attrs.Index, c.Token))
	}
	// Do this regardless of the variable restart, because an earlier call may have been interrupted while IPv6 was
	// disabled.
	disabled, known := c.Sysctls[disableIPv6]
	if !known {
		disabled, _ = defaultOf(root, disableIPv6)
	}
	if err := SetSysctl(file(disableIPv6), disabled); !errors.Is(err, fs.ErrNotExist) {
		errs = append(errs, err)
	}
	if mtu, known := c.Sysctls[ipv6MTU]; known {
		if mtu != strconv.Itoa(attrs.MTU) {
			awaitCarrier(ctx, conn, attrs.Index, carrierTimeout) // the kernel resets the IPv6 MTU when the carrier comes
		}
		errs = append(errs, SetSysctl(file(ipv6MTU), mtu))
	}
	return errors.Join(errs...)
}

// awaitCarrier waits for a limited time while a link is up and not yet operational.
func awaitCarrier(ctx context.Context, conn *rtlink.Conn, index int, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		link, _ := conn.ByIndex(index)
		if link == nil || link.Attrs().RawFlags&(unix.IFF_UP|unix.IFF_RUNNING) != unix.IFF_UP ||
			!concurrency.Sleep(ctx, carrierPoll) {
			return
		}
	}
}

// readToken returns the link's IPv6 token, or the zero value.
func readToken(conn *rtlink.Conn, index int) (netip.Addr, error) {
	query := newMessage(unix.SizeofIfInfomsg)
	query.Header[0] = unix.AF_INET6
	links, err := dump(conn, unix.RTM_GETLINK, query, func(header []byte) bool {
		return header[0] == unix.AF_INET6 && indexIn(header) == index
	})
	if err != nil {
		return netip.Addr{}, fmt.Errorf("read the IPv6 token: %w", err)
	}
	for _, link := range links {
		info := link.nested(unix.IFLA_PROTINFO)
		if token := info.ip(unix.IFLA_INET6_TOKEN); !token.IsUnspecified() {
			return token, nil
		}
	}
	return netip.Addr{}, nil
}

func setToken(conn *rtlink.Conn, index int, token netip.Addr) error {
	spec := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	spec.AddRtAttr(unix.AF_INET6, nil).AddRtAttr(unix.IFLA_INET6_TOKEN, token.AsSlice())
	if err := conn.Request(unix.RTM_NEWLINK, 0, newMessage(unix.SizeofIfInfomsg).onLink(index), spec); err != nil {
		return fmt.Errorf("set the IPv6 token %s: %w", token, err)
	}
	return nil
}
