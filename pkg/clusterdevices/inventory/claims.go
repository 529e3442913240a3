// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package inventory

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// readUses returns how claims use the given drivers' devices, in one namespace or, if namespace is empty, in all.
func readUses(ctx context.Context, read *reader.Reader, namespace string, drivers []string) (map[Key]*Use, error) {
	uses := map[Key]*Use{}
	err := read.Claims(ctx, namespace, func(claim *resourceapi.ResourceClaim) {
		for k, use := range UsesOf(claim) {
			if slices.Contains(drivers, k.Driver) {
				uses[k] = use
			}
		}
	})
	return uses, err
}

// UsesOf returns the devices that a claim holds. It skips results with admin access, which only monitor a device.
func UsesOf(claim *resourceapi.ResourceClaim) map[Key]*Use {
	if claim.Status.Allocation == nil {
		return nil
	}
	uses := make(map[Key]*Use, len(claim.Status.Allocation.Devices.Results))
	for _, r := range claim.Status.Allocation.Devices.Results {
		if r.AdminAccess != nil && *r.AdminAccess {
			continue
		}
		share := string(ptr.Deref(r.ShareID, ""))
		use := &Use{Namespace: intern(claim.Namespace), Claim: claim.Name, Request: intern(r.Request),
			state: StateAllocated}
		var holder string
		for i := range claim.Status.Devices {
			if s := &claim.Status.Devices[i]; s.Driver == r.Driver && s.Pool == r.Pool && s.Device == r.Device && ptr.Deref(s.ShareID, "") == share {
				holder = use.read(s)
			}
		}
		for _, consumer := range claim.Status.ReservedFor {
			switch {
			case consumer.Resource != "pods":
			case use.Pod == "" && (holder == "" || holder == string(consumer.UID)):
				use.Pod = consumer.Name
			default:
				use.Waiting = append(use.Waiting, consumer.Name)
			}
		}
		uses[Key{intern(r.Driver), intern(r.Pool), r.Device, share}] = use
	}
	return uses
}

// read copies the device's entry in the claim status into u. It returns the UID of the pod that the device was prepared
// for, if known.
func (u *Use) read(s *resourceapi.AllocatedDeviceStatus) (holder string) {
	if n := s.NetworkData; n != nil {
		u.Interface = n.InterfaceName
		u.MAC = n.HardwareAddress
		u.Addresses = n.IPs
	}
	for _, c := range s.Conditions {
		if c.Type == conditionReady {
			u.state = intern(c.Reason)
			u.Message = intern(c.Message)
			u.ready = c.Status == metav1.ConditionTrue
			u.since = c.LastTransitionTime
		}
		if c.Type == claimdevices.ConditionLearnedAddresses {
			u.Learned = valuesIn(c.Message, netip.ParsePrefix)
		}
		if c.Type == claimdevices.ConditionDNSServers {
			u.DNSServers = valuesIn(c.Message, netip.ParseAddr)
		}
		switch {
		case isNote(c):
			u.Notes = append(u.Notes, Note{intern(c.Type), intern(c.Reason), intern(c.Message)})
		case isProblem(c):
			u.problems = append(u.problems, DeviceProblem{
				Kind: "condition", Name: c.Type, Value: c.Reason, Effect: string(c.Status), Message: c.Message,
				Since: c.LastTransitionTime,
			})
		}
	}
	if u.state == claimdevices.ReasonNotPrepared {
		u.state = StateAllocated
	}
	r := claimdevices.ReadRecord(s)
	c := &r.Config
	u.Network = intern(c.Network)
	u.ServiceAddresses = r.ServiceAddresses
	u.Settings = settingsOf(c)
	if c.PFShare != nil {
		u.vf = c.PFShare.VF
	}
	u.VLAN = c.VLAN()
	u.EgressLimit = c.Bandwidth().Egress
	u.IngressLimit = c.Bandwidth().Ingress
	return string(r.PodUID)
}

// isNote reports whether a condition only informs. The drops of a limit, for example, are its normal work.
func isNote(c metav1.Condition) bool {
	switch c.Reason {
	case netpolicy.ReasonBypassable:
		return true
	case netpolicy.ReasonEnforced:
		return strings.Contains(c.Message, netpolicy.IsolatedBy) // Otherwise the note would name no policy.
	}
	if c.Type == claimdevices.ConditionSpoofingPossible || claimdevices.WeightOf(c.Reason) == claimdevices.Note {
		return true
	}
	return c.Type == claimdevices.ConditionFramesDropped && traffic.ParseCause(c.Reason).IsIntended()
}

// isProblem goes by a condition's status and reason alone. Healthy stays true for a fault under which traffic passes.
func isProblem(c metav1.Condition) bool {
	isTrue := c.Status == metav1.ConditionTrue
	switch c.Type {
	case claimdevices.ConditionFramesDropped:
		return true
	case claimdevices.ConditionHealthy: // Its reason is its type while nothing is wrong.
		return !isTrue || c.Reason != c.Type
	case conditionReady:
		return !isTrue && !slices.Contains(transientReasons, c.Reason)
	}
	return !isTrue
}

// valuesIn returns the words of a message that parse accepts. Whoever may write a claim's status chooses the message.
func valuesIn[T fmt.Stringer](message string, parse func(string) (T, error)) (values []string) {
	for word := range strings.FieldsSeq(message) {
		if value, err := parse(word); err == nil && !strings.Contains(word, "%") { // A zone can be any text.
			values = append(values, value.String())
		}
	}
	return values
}

// AllAddresses returns a device's addresses for display, followed by the learned ones with a mark.
func AllAddresses(given, learned []string) []string {
	all := slices.Clone(given)
	for _, a := range learned {
		all = append(all, a+"(SLAAC)")
	}
	return all
}

// settingsOf returns the value for [Use.Settings].
func settingsOf(c *claimconfig.DeviceConfig) (settings []string) {
	add := func(name string, isSet bool, value any) {
		if isSet {
			text, _ := json.Marshal(value) // It comes from JSON.
			settings = append(settings, name+"="+string(text))
		}
	}
	add("mac", c.MAC != "", c.MAC)
	add("mtu", c.PodMTU != 0, c.PodMTU)
	add("bond", c.Bond != nil, c.Bond)
	add("routes", len(c.Routes) > 0, c.Routes)
	add("rdma", c.RDMA, c.RDMA)
	add("interfaceSysctlIPv4", len(c.InterfaceSysctlIPv4) > 0, c.InterfaceSysctlIPv4)
	add("interfaceSysctlIPv6", len(c.InterfaceSysctlIPv6) > 0, c.InterfaceSysctlIPv6)
	return settings
}

// Readiness returns the status of a device's condition Ready, and the time of its last change.
func Readiness(u *Use) (ready bool, since *metav1.Time) { return u.ready, &u.since }

// IsPrepared reports whether the device's node has prepared it.
func IsPrepared(u *Use) bool { return u.state != StateAllocated }
