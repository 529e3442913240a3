// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"cmp"
	"log/slog"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/ifname"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// interfacesLifetime is how long a list of the interfaces is reported. Following each event of a link would cost a list
// for each pod's start.
const interfacesLifetime = 30 * time.Second

// Interfaces lists the node's interfaces for its status. Only one goroutine may use it.
type Interfaces struct {
	list    []v2alpha1.HostInterface
	hasMore bool
	expired chan struct{}
}

// AddTo sets the interfaces in a status. The channel is closed when they should be read again.
func (i *Interfaces) AddTo(status *v2alpha1.CiliumNetworkDriverNodeConfigStatus, log *slog.Logger, sysfs string,
) <-chan struct{} {
	if i.expired == nil || concurrency.IsClosed(i.expired) {
		expired := make(chan struct{})
		i.expired = expired
		time.AfterFunc(interfacesLifetime, panics.Guard(func() { close(expired) }))
		if all, err := readInterfaces(log, sysfs); err != nil {
			log.Warn("Cannot list the node's interfaces for its status", "error", err)
		} else {
			i.list, i.hasMore = bounded(all)
		}
	}
	status.Interfaces = i.list
	status.MoreInterfaces = i.hasMore
	return i.expired
}

// bounded sorts the interfaces, and cuts them to the API's limits. The PFs come first.
func bounded(all []v2alpha1.HostInterface) (list []v2alpha1.HostInterface, hasMore bool) {
	slices.SortFunc(all, func(a, b v2alpha1.HostInterface) int {
		return cmp.Or(cmp.Compare(b.MaxVFs, a.MaxVFs), cmp.Compare(a.Name, b.Name))
	})
	list = all[:min(len(all), v2alpha1.MaxHostInterfaces)]
	for i := range list {
		if names := list[i].OtherNames; len(names) > v2alpha1.MaxOtherNames {
			list[i].OtherNames = names[:v2alpha1.MaxOtherNames]
			hasMore = true
		}
	}
	return list, hasMore || len(list) < len(all)
}

func readInterfaces(log *slog.Logger, sysfs string) (all []v2alpha1.HostInterface, _ error) {
	conn, err := rtlink.DialPath(log, "")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	links, err := conn.List()
	if err != nil {
		return nil, err
	}
	routed, _, err := hostnet.DefaultLinks(conn)
	if err != nil {
		return nil, err
	}
	addresses, err := hostnet.Kernel{Conn: conn}.Addresses()
	if err != nil {
		return nil, err
	}
	hasAddress := map[int]bool{}
	for _, a := range addresses {
		hasAddress[a.Index] = hasAddress[a.Index] || a.Addr.IsGlobalUnicast()
	}
	for _, link := range links {
		attrs := link.Attrs()
		isDefault := slices.Equal(routed, []int{attrs.Index})
		if !isDefault && isForPods(link) || ifname.Validate(attrs.Name) != nil {
			continue
		}
		found := describeLink(link, isDefault)
		found.HasAddress = hasAddress[attrs.Index]
		if attrs.ParentDevBus == "pci" {
			dir := path.Join(sysfs, "bus/pci/devices", attrs.ParentDev)
			if exists(path.Join(dir, "physfn")) && !found.HasAddress && !found.IsPort {
				continue
			}
			// A number that cannot be read stays zero.
			vfs, _ := nicsysfs.Number(path.Join(dir, "sriov_numvfs"))
			most, _ := nicsysfs.Number(path.Join(dir, "sriov_totalvfs"))
			found.VFs, found.MaxVFs = int32(vfs), int32(most)
		}
		if link.Type() == "device" {
			found.MaxMTU, _ = conn.MaxMTU(attrs.Index)
		}
		all = append(all, found)
	}
	return all, nil
}

// podLinkName matches the names that CNI plugins generate for the node's end of a pod's link: a prefix and a hash, a
// container's ID, or a pod's name and a hash.
var podLinkName = regexp.MustCompile(`^(lxc|cali|eni|veth|azv|gke)[0-9a-f]{4}|^lxc_|^[0-9a-f]{12}|-[0-9a-f]{6}$`)

// isForPods reports whether a link is the loopback, or comes and goes with pods.
func isForPods(link netlink.Link) bool {
	switch link.Type() {
	case "veth", "netkit", "macvlan", "ipvlan":
		return podLinkName.MatchString(link.Attrs().Name) || isDriversOwn(link.Attrs())
	case "macvtap", "tuntap", "ifb":
		return true
	}
	return link.Attrs().RawFlags&unix.IFF_LOOPBACK != 0
}

func isDriversOwn(attrs *netlink.LinkAttrs) bool {
	return strings.HasPrefix(attrs.Alias, linkmark.AliasPrefix) || attrs.Group == linkmark.UnfinishedGroup ||
		strings.HasPrefix(attrs.Name, linkmark.PortPrefix) || linkmark.IsNodeLink(attrs.Name)
}

func describeLink(link netlink.Link, isDefault bool) v2alpha1.HostInterface {
	attrs := link.Attrs()
	found := v2alpha1.HostInterface{
		Name: attrs.Name, MTU: int32(attrs.MTU), IsPort: attrs.MasterIndex != 0,
		NoCarrier: attrs.RawFlags&unix.IFF_LOWER_UP == 0,
	}
	if isDefault {
		found.OtherNames = []string{v2alpha1.DefaultParent}
	}
	for _, name := range append([]string{attrs.Alias}, attrs.AltNames...) {
		if ifname.ValidateAlt(name) == nil {
			found.OtherNames = append(found.OtherNames, name)
		}
	}
	switch {
	case link.Type() != "device":
		found.Type = link.Type()
	case exists(path.Join("/sys/class/net", attrs.Name, "wireless")):
		found.Type = "wlan"
	}
	if bridge, isBridge := link.(*netlink.Bridge); isBridge {
		found.VLANFiltering = ptr.Deref(bridge.VlanFiltering, false)
	}
	return found
}

func exists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}
