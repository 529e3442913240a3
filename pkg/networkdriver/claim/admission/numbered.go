// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// numberInterfaces numbers the devices to which a class gives the same interface name. A pod that has a limit of 2
// cannot name its interfaces, nor change their routes. Its devices are therefore also numbered if they have no name but
// the same routes. Whoever writes podIfName in a claim must keep the names apart. A prepared device stays as it is.
func numberInterfaces(claim *resourceapi.ResourceClaim, devices []*wanted) {
	fromLimits := isFromLimits(claim)
	type sameInterface struct{ class, network, name string }
	groups := map[sameInterface][]*wanted{}
	var order []sameInterface
	taken := sets.New[string]()
	for _, w := range devices {
		c := w.config
		taken.Insert(c.LinkName(), c.BondName())
		if c.Bond != nil || c.Driver != "" || c.AllocateOnly || w.asked.ByClaim.PodIfName != "" {
			continue
		}
		if c.PodIfName != "" || c.Numbered != nil || (fromLimits && !w.isOnRail() && len(sharedRoutes(c)) > 0) {
			key := sameInterface{w.asked.Class, c.Network, c.PodIfName}
			groups[key] = append(groups[key], w)
			if len(groups[key]) == 1 {
				order = append(order, key)
			}
		}
	}
	for _, key := range order {
		for i, w := range groups[key] {
			isPrepared := w.row != nil && !w.row.State.Releasing()
			if len(groups[key]) == 1 || isPrepared {
				continue
			}
			w.config.Numbered = &types.Numbered{Index: i}
			if i > 0 && key.name != "" {
				w.config.Numbered.IfName = takeName(taken, key.name, i)
			}
		}
	}
}

// takeName returns the name with the lowest free suffix from the number on, and adds the result to the taken names.
func takeName(taken sets.Set[string], name string, number int) string {
	for ; ; number++ {
		suffix := fmt.Sprint("-", number)
		numbered := strings.ToValidUTF8(name[:min(len(name), unix.IFNAMSIZ-1-len(suffix))], "") + suffix
		if !taken.Has(numbered) {
			taken.Insert(numbered)
			return numbered
		}
	}
}
