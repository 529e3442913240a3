// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package hostfilter finds out whether the node's own firewall drops the traffic of a bridge. It reads nftables, which
// also has the rules of firewalld and of iptables, unless that is the legacy variant. It changes nothing, and assumes
// that a rule which it does not understand lets the traffic pass.
package hostfilter

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// Rules reads the nftables rules of a network namespace, each chain at most once.
type Rules struct {
	conn           *nftables.Conn
	sysfs, sysctls string
	// forward has the chains of the forward hooks.
	forward []*nftables.Chain
	chains  map[chainKey][]*nftables.Rule
	err     error
}

type chainKey struct {
	table nftables.Table
	name  string
}

// Open reads the forward chains of the namespace at a path, or of the caller's if that is empty. sysfs and sysctls are
// that namespace's /sys and /proc/sys/net.
func (h *Hooks) Open(netns, sysfs, sysctls string) (_ *Rules, err error) {
	ns, err := netnamespace.Open(cmp.Or(netns, "/proc/thread-self/ns/net"))
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	r := &Rules{sysfs: sysfs, sysctls: sysctls, chains: map[chainKey][]*nftables.Rule{}}
	r.conn, err = nftables.New(nftables.AsLasting(), nftables.WithNetNSFd(ns.FD))
	if err != nil {
		return nil, fmt.Errorf("connect to nftables: %w", err)
	}
	r.forward, err = h.forwardChains(r.conn, ns.Path)
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Close closes the connection.
func (r *Rules) Close() { _ = r.conn.CloseLasting() }

// Err returns why [Rules.Blocks] could not read a chain's rules or a setting of br_netfilter, and so let a flow pass.
// The library cannot decode a rule with "ct original" or "ct reply", for example.
func (r *Rules) Err() error { return r.err }

// Flow is a new TCP connection between two ports of a bridge.
type Flow struct {
	Bridge string
	IPv6   bool
	// Address stands for both ends, which are in one subnet. It is zero if it is unknown.
	Address netip.Addr
}

// Block is a firewall that drops a flow.
type Block struct {
	// Firewall names it, and Command lets the bridge's frames pass.
	Firewall, Command string
}

// Blocks returns a firewall that drops the flow whatever its ports are.
func (r *Rules) Blocks(f Flow) (_ Block, found bool) {
	for _, c := range r.forward {
		if !r.sees(c.Table.Family, f) {
			continue
		}
		ends := walk{r, c.Table, f}.chain(c.Name)
		dropsRest := c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop
		if !ends.accepted && (dropsRest || !ends.returned) {
			return blockOf(c, f), true
		}
	}
	return Block{}, false
}

func (f Flow) family() (_ nftables.TableFamily, iptables string) {
	if f.IPv6 {
		return nftables.TableFamilyIPv6, "ip6tables"
	}
	return nftables.TableFamilyIPv4, "iptables"
}

// sees reports whether the tables of a family get the flow. Those for IP do so only through br_netfilter.
func (r *Rules) sees(family nftables.TableFamily, f Flow) bool {
	own, iptables := f.family()
	if family != own && family != nftables.TableFamilyINet {
		return family == nftables.TableFamilyBridge
	}
	forAll := r.setting(filepath.Join(r.sysctls, "bridge/bridge-nf-call-"+iptables))
	forBridge := r.setting(filepath.Join(r.sysfs, "class/net", f.Bridge, "bridge/nf_call_"+iptables))
	return forAll != "" && strings.Contains(forAll+forBridge, "1")
}

// setting returns "" if it cannot read the file. A missing one is no failure, because br_netfilter need not be loaded.
func (r *Rules) setting(path string) string {
	value, err := os.ReadFile(path)
	if r.err == nil && !errors.Is(err, fs.ErrNotExist) {
		r.err = err
	}
	return string(value)
}

func blockOf(c *nftables.Chain, f Flow) Block {
	own, iptables := f.family()
	switch {
	case c.Table.Name == "firewalld":
		return Block{"firewalld", "firewall-cmd --permanent --add-interface=" + f.Bridge +
			" && firewall-cmd --permanent --add-forward && firewall-cmd --reload"}
	case c.Table.Family == own && c.Table.Name == "filter" && c.Name == "FORWARD":
		return Block{iptables, fmt.Sprintf("%s -I FORWARD -i %s -o %[2]s -j ACCEPT", iptables, f.Bridge)}
	}
	if c.Table.Family == nftables.TableFamilyBridge { // Not every kernel can match a port's bridge.
		chain := fmt.Sprintf("bridge %s %s", c.Table.Name, c.Name)
		return Block{"the nftables chain " + chain, fmt.Sprintf(
			`nft 'insert rule %s iifname "%s*" accept; insert rule %[1]s oifname "%s*" accept'`, chain, linkmark.PortPrefix)}
	}
	family := strings.TrimSuffix(iptables, "tables")
	if c.Table.Family == nftables.TableFamilyINet {
		family = "inet"
	}
	chain := fmt.Sprintf("%s %s %s", family, c.Table.Name, c.Name)
	return Block{"the nftables chain " + chain, fmt.Sprintf("nft insert rule %s iifname %s oifname %[2]s accept", chain, f.Bridge)}
}

// walk follows a flow through one table.
type walk struct {
	*Rules
	table *nftables.Table
	Flow
}

// ends says how a flow can leave a chain, other than by being dropped.
type ends struct{ accepted, returned bool }

// chain follows both branches of a rule that may or may not match. The kernel allows no loops.
func (w walk) chain(name string) (e ends) {
	key := chainKey{*w.table, name}
	rules, known := w.chains[key]
	if !known {
		var err error
		rules, err = w.conn.GetRules(w.table, &nftables.Chain{Name: name})
		if err != nil {
			if w.err == nil {
				w.err = fmt.Errorf("read the chain %s of the table %s: %w", name, w.table.Name, err)
			}
			return ends{accepted: true}
		}
		w.chains[key] = rules
	}
	for _, rule := range rules {
		verdict, certain := w.rule(rule.Exprs)
		switch verdict.Kind {
		case expr.VerdictContinue:
			continue
		case expr.VerdictDrop:
		case expr.VerdictReturn:
			e.returned = true
		case expr.VerdictJump, expr.VerdictGoto:
			inner := w.chain(verdict.Chain)
			if inner.accepted {
				return inner
			}
			if inner.returned && verdict.Kind == expr.VerdictJump {
				continue
			}
			e.returned = e.returned || inner.returned
		default:
			return ends{accepted: true}
		}
		if certain {
			return e
		}
	}
	return ends{returned: true}
}
