// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// maxListedUsers keeps a PF's message within the limit of the status.
const maxListedUsers = 8

// listUsers joins the results of [provisioner.usersOf] and [provisioner.subinterfaceUsers].
func listUsers(users []string) string {
	if more := len(users) - maxListedUsers; more > 0 {
		users = append(users[:maxListedUsers:maxListedUsers], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(users, ", ")
}

// describePods returns "" if there are no pods.
func describePods(pods []string) string {
	if len(pods) == 0 {
		return ""
	}
	return "pod " + strings.Join(pods, " and pod ")
}

// subinterfaceUsers describes each pod that has a subinterface of the PF, or of one of the other interfaces.
func (p *provisioner) subinterfaceUsers(pf link, others ...string) (users []string) {
	names := []string{pf.Name}
	if pf.Alias != nil && *pf.Alias != "" && *pf.Alias != pf.Name {
		names = append(names, *pf.Alias)
	}
	for _, name := range slices.Concat(names, pf.AltNames, others) {
		for _, parent := range device.ParentsOn(name) {
			if p.shared == nil || !p.shared(parent) {
				continue
			}
			pods := p.pods(parent)
			if len(pods) == 0 {
				users = append(users, parent+": it is prepared for a claim")
			}
			for _, pod := range pods {
				users = append(users, parent+": pod "+pod)
			}
		}
	}
	return users
}

// uppersOf returns the names of the host's interfaces above an interface, such as VLAN interfaces and bonds.
func (s sysfs) uppersOf(name string) (uppers []string) {
	entries, _ := os.ReadDir(filepath.Join(s.root, "class/net", name))
	for _, e := range entries {
		if upper, found := strings.CutPrefix(e.Name(), "upper_"); found {
			uppers = slices.Concat(uppers, []string{upper}, s.uppersOf(upper))
		}
	}
	return uppers
}

// usersOf describes each VF of the PF that a pod or a program uses. It returns an error if the users cannot be
// determined. It also returns an error if the node itself uses a VF, because waiting would not help.
func (p *provisioner) usersOf(ctx context.Context, addr string) (users []string, _ error) {
	ids, err := p.sysfs.vfIDs(addr)
	if err != nil {
		return nil, err
	}
	view, err := p.hostNetwork()
	if err != nil {
		return nil, fmt.Errorf("read the node's own network: %w", err)
	}
	var onHost []*virtFn
	rdmaUsers := sync.OnceValues(p.kernel.RDMAUsers)
	pfs := map[string]*physFn{}
	for _, vfAddr := range slices.Sorted(maps.Keys(ids)) {
		vf, err := p.sysfs.virtFnWithIDHint(vfAddr, ids[vfAddr], pfs)
		if err != nil {
			return nil, fmt.Errorf("read VF %d: %w", ids[vfAddr], err)
		}
		user := p.userOf(vf)
		if user == "" {
			user = p.rdmaUserOf(vf, rdmaUsers)
		}
		if user != "" {
			users = append(users, fmt.Sprintf("VF %d: %s", vf.id, user))
		} else if vf.netdev != nil {
			if err := p.checkSafeToReset(vf, view); err != nil {
				return nil, err
			}
			onHost = append(onHost, vf)
		}
	}
	if len(users) > 0 || len(onHost) == 0 {
		return users, nil
	}
	shared, err := p.kernel.Shared(ctx, nil) // this search is slow, so it comes last
	for _, vf := range onHost {
		if stacked := shared[vf.netdev.index]; stacked != "" {
			users = append(users, fmt.Sprintf("VF %d: %s", vf.id, stacked))
		}
	}
	return users, err
}

// userOf returns which claim or program uses the VF, or "".
func (p *provisioner) userOf(vf *virtFn) string {
	switch owner, err := p.owners.Owner(nic.PCI(vf.addr).Key()); {
	case p.isPrepared(vf):
		return cmp.Or(describePods(p.pods(vf.name())), "it is prepared for a claim")
	case err != nil:
		return err.Error()
	case owner != nil:
		return owner.String()
	case vf.driver != "" && vf.linkMissing():
		return "its interface is not in the host's network namespace"
	case nic.IsUserspaceDriver(vf.driver):
		if isOpen, err := nicsysfs.IsOpen(p.sysfs.path(vf.addr)); err != nil || isOpen {
			return "a program uses it through " + vf.driver
		}
	}
	return ""
}

// rdmaUserOf returns what uses the VF's RDMA device, or "". Such a program needs neither an IP address nor vfio-pci.
func (p *provisioner) rdmaUserOf(vf *virtFn, rdmaUsers func() (map[string]uint64, error)) string {
	d, err := rdma.Sysfs(p.sysfs.root).Of(vf.addr, "")
	switch {
	case err != nil:
		return err.Error()
	case d.Name == "":
		return ""
	case !p.sysfs.has(vf.addr, "infiniband", d.Name):
		return fmt.Sprintf("its RDMA device %s is not in the host's network namespace", d.Name)
	}
	switch users, err := rdmaUsers(); {
	case err != nil:
		return fmt.Sprintf("the users of its RDMA device %s are unknown: %v", d.Name, err)
	case users[d.Name] > 0:
		return "a program uses its RDMA device " + d.Name
	}
	return ""
}
