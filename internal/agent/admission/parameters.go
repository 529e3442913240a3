// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package admission

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/internal/agent/dra/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// How exactly a configuration names a request; the more exact one is applied later.
const (
	notNamed = iota
	namesAll
	namesRequest
	namesSubrequest
)

// Asked is what is asked of one device.
type Asked struct {
	types.DeviceConfig
	// ByClaim is what of it the claim asks for itself. The rest is from the device class, which is the administrator's.
	ByClaim types.DeviceConfig
	// Class is the device class of the request, and FromClass what the claim's allocation says that its parameters are.
	Class     string
	FromClass [][]byte
}

// ResolveConfigs returns what is asked of each of the claim's allocation results of the driver, in their order.
//
// Configurations of device classes come before those of the claim. Within each of the two, one for all requests comes
// before one for the request, which comes before one for the subrequest; otherwise the order in the allocation
// counts. A later configuration overrides the parameters that it sets and no others. Entries for other drivers, and
// those that name none of the driver's requests, are not looked at.
func ResolveConfigs(claim *resourceapi.ResourceClaim, driver string) ([]Asked, error) {
	results := claiminfo.Results(claim, driver)
	if len(results) == 0 {
		return nil, nil
	}
	type layer struct {
		rank    int
		byClaim bool
		cfg     types.DeviceConfig
		raw     []byte
	}
	layers := make([][]layer, len(results))
	written := claim.Spec.Devices.Config
	for _, entry := range claim.Status.Allocation.Devices.Config {
		if entry.Opaque == nil || entry.Opaque.Driver != driver {
			continue
		}
		rank, origin, err := originOf(claim, results, entry)
		if err != nil {
			return nil, permanentError{err}
		}
		names := entry.Requests
		if entry.Source == resourceapi.AllocationConfigSourceClaim {
			names, written = asWritten(entry, written, results)
		}
		var cfg types.DeviceConfig
		parsed := false
		for i, result := range results {
			exactness := exactnessOf(names, result.Request)
			if exactness == notNamed {
				continue
			}
			if !parsed {
				if cfg, err = types.ParseDeviceConfig(entry.Opaque.Parameters.Raw); err != nil {
					return nil, permanentError{fmt.Errorf("request %q: %s: %w", result.Request, origin, err)}
				}
				parsed = true
			}
			layers[i] = append(layers[i], layer{rank: rank + exactness, byClaim: entry.Source == resourceapi.AllocationConfigSourceClaim, cfg: cfg,
				raw: entry.Opaque.Parameters.Raw})
		}
	}
	asked := make([]Asked, len(results))
	classes := classByRequest(claim)
	for i, result := range results {
		asked[i].Class = classes[result.Request]
		slices.SortStableFunc(layers[i], func(a, b layer) int { return cmp.Compare(a.rank, b.rank) })
		for _, l := range layers[i] {
			asked[i].DeviceConfig = asked[i].Override(l.cfg)
			if l.byClaim {
				asked[i].ByClaim = asked[i].ByClaim.Override(l.cfg)
			} else {
				asked[i].FromClass = append(asked[i].FromClass, l.raw)
			}
		}
		if len(asked[i].Addresses) > 0 && isForSeveral(claim, results, result.Request) {
			return nil, permanentError{fmt.Errorf("request %q: parameters: addresses: the request is for several devices (count, or allocationMode All), which cannot "+
				"all have them; make a request for each", result.Request)}
		}
		if err := asked[i].CheckTogether(); err != nil {
			return nil, permanentError{fmt.Errorf("request %q: all parameters together: %w", result.Request, err)}
		}
	}
	return asked, nil
}

// isForSeveral says whether the request, or subrequest, has several devices, or could have.
func isForSeveral(claim *resourceapi.ResourceClaim, results []resourceapi.DeviceRequestAllocationResult, name string) bool {
	devices := 0
	for _, result := range results {
		if result.Request == name {
			devices++
		}
	}
	mode := resourceapi.DeviceAllocationMode("")
	for _, request := range claim.Spec.Devices.Requests {
		if request.Name == name && request.Exactly != nil {
			mode = request.Exactly.AllocationMode
		}
		for _, sub := range request.FirstAvailable {
			if request.Name+"/"+sub.Name == name {
				mode = sub.AllocationMode
			}
		}
	}
	return devices > 1 || mode == resourceapi.DeviceAllocationModeAll
}

// originOf ranks a configuration by where it comes from, and says that in words. A class's configuration without
// requests is only understood if there is one class: schedulers before Kubernetes issue 134789 was resolved never
// say which requests a class's configuration is for, newer ones leave it out only if it is for all.
func originOf(claim *resourceapi.ResourceClaim, results []resourceapi.DeviceRequestAllocationResult,
	entry resourceapi.DeviceAllocationConfiguration,
) (rank int, origin string, err error) {
	switch entry.Source {
	case resourceapi.AllocationConfigSourceClaim:
		return 1 + namesSubrequest, "parameters", nil
	case resourceapi.AllocationConfigSourceClass:
		if len(entry.Requests) == 0 {
			if classes := classesOf(claim, results); len(classes) > 1 {
				return 0, "", fmt.Errorf("requests %s: parameters from a device class are ambiguous: the scheduler does not say "+
					"for which request they are, and the claim uses the classes %s; use one class, or one claim for each",
					quoteAll(requestNames(results)), quoteAll(classes))
			}
		}
		return 0, "parameters from the device class", nil
	default:
		return 0, "", fmt.Errorf("requests %s: parameters come from %q, which is neither %s nor %s", quoteAll(requestNames(results)),
			entry.Source, resourceapi.AllocationConfigSourceClass, resourceapi.AllocationConfigSourceClaim)
	}
}

// asWritten returns the names in a configuration of the claim as its author wrote them, and what of the spec's
// configurations comes after it. Newer schedulers leave the names out of the allocation where they amount to all
// requests, so that a configuration for the only request, or for its subrequest, would look like one for all.
func asWritten(entry resourceapi.DeviceAllocationConfiguration, spec []resourceapi.DeviceClaimConfiguration,
	results []resourceapi.DeviceRequestAllocationResult,
) (names []string, rest []resourceapi.DeviceClaimConfiguration) {
	if len(entry.Requests) > 0 {
		return entry.Requests, spec
	}
	for i, config := range spec {
		if config.Opaque == nil || config.Opaque.Driver != entry.Opaque.Driver ||
			!sameJSON(config.Opaque.Parameters.Raw, entry.Opaque.Parameters.Raw) {
			continue
		}
		if !slices.ContainsFunc(results, func(r resourceapi.DeviceRequestAllocationResult) bool {
			return exactnessOf(config.Requests, r.Request) == notNamed
		}) {
			return config.Requests, spec[i+1:]
		}
	}
	return nil, spec
}

// sameJSON says whether two documents differ in form at most.
func sameJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

// exactnessOf says how exactly the names of a configuration name the request of a result, which is "request" or
// "request/subrequest". No names at all name every request.
func exactnessOf(names []string, request string) int {
	if len(names) == 0 {
		return namesAll
	}
	parent, _, isSub := strings.Cut(request, "/")
	switch {
	case isSub && slices.Contains(names, request):
		return namesSubrequest
	case slices.Contains(names, parent):
		return namesRequest
	default:
		return notNamed
	}
}

// classesOf returns the sorted names of the device classes that the results were allocated from.
func classesOf(claim *resourceapi.ResourceClaim, results []resourceapi.DeviceRequestAllocationResult) []string {
	classes := classByRequest(claim)
	var used []string
	for _, result := range results {
		used = append(used, classes[result.Request])
	}
	slices.Sort(used)
	return slices.Compact(used)
}

// classByRequest returns the device classes of the claim's requests, by request or request/subrequest.
func classByRequest(claim *resourceapi.ResourceClaim) map[string]string {
	classes := map[string]string{}
	for _, request := range claim.Spec.Devices.Requests {
		if request.Exactly != nil {
			classes[request.Name] = request.Exactly.DeviceClassName
		}
		for _, sub := range request.FirstAvailable {
			classes[request.Name+"/"+sub.Name] = sub.DeviceClassName
		}
	}
	return classes
}

func requestNames(results []resourceapi.DeviceRequestAllocationResult) []string {
	var names []string
	for _, result := range results {
		names = append(names, result.Request)
	}
	return slices.Compact(names)
}

func quoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = fmt.Sprintf("%q", name)
	}
	return strings.Join(quoted, ", ")
}

// ReasonParametersIgnored is that of a claim with parameters for a driver that none of its devices has, and of its pod.
const ReasonParametersIgnored = "ParametersIgnored"

// Events tell the owners of a claim and of its pod what about the claim is not as they may think.
type Events interface {
	// WarnClaim adds an event to the claim and, if its consumer is a pod, to that, some time later and without a promise.
	WarnClaim(claim tables.ClaimRef, consumer resourceapi.ResourceClaimConsumerReference, reason, message string)
}

// misdirected are parameters for a driver that none of the claim's devices has. Nobody looks at them: a misspelt driver is no error to
// the API server and the scheduler.
type misdirected struct {
	// message says in words for people what they are and what to do.
	message string
	// needed says that a device would be given to its pod without them that they are meant for.
	needed bool
}

// misdirectedConfigs returns the parameters in the claim's allocation that are for a driver without a device in it. asked is what is
// asked of the driver's devices, of which there is one at least.
//
// A driver may be absent for a good reason: the scheduler chose another driver's device among several alternatives. So what decides
// is what the parameters say. They are meant for this driver where they can be read as its own, and set something that those
// for it do not set, or where the driver's name is nearly its own and they cannot be read. Then a pod without them would be
// in another network than it was to be.
func misdirectedConfigs(claim *resourceapi.ResourceClaim, driver string, asked []Asked) []misdirected {
	allocated := map[string]bool{}
	for _, result := range claim.Status.Allocation.Devices.Results {
		allocated[result.Driver] = true
	}
	results := claiminfo.Results(claim, driver)
	var found []misdirected
	for _, entry := range claim.Status.Allocation.Devices.Config {
		if entry.Opaque == nil || allocated[entry.Opaque.Driver] {
			continue
		}
		where, byClaim := "parameters from the device class", entry.Source == resourceapi.AllocationConfigSourceClaim
		if byClaim {
			where = "parameters"
		}
		m := misdirected{message: fmt.Sprintf("%s for driver %.64q, which none of the claim's devices has", where, entry.Opaque.Driver)}
		cfg, err := types.ParseDeviceConfig(entry.Opaque.Parameters.Raw)
		near := nearlySame(entry.Opaque.Driver, driver)
		if !near {
			cfg = types.DeviceConfig{Network: cfg.Network, Vlan: cfg.Vlan}
		}
		for i, result := range results {
			present := asked[i].DeviceConfig
			if byClaim {
				present = asked[i].ByClaim
			}
			switch {
			case exactnessOf(entry.Requests, result.Request) == notNamed:
				continue
			case err != nil && near:
				m.message += fmt.Sprintf(", nor can they be read: %v", err)
			case err != nil || covers(present, cfg):
				continue
			}
			m.needed = true
			m.message = fmt.Sprintf("request %q: %s; they look like those of %s, without which the device would not be what was asked for: correct the name or, "+
				"where they are for another alternative, have them name its subrequest", result.Request, m.message, driver)
			break
		}
		if !m.needed {
			m.message += ": they are ignored"
		}
		found = append(found, m)
	}
	return found
}

// says whether whatever other sets is set by cfg too. A network and a VLAN are one thing: the wire.
func covers(cfg, other types.DeviceConfig) bool {
	if cfg.Network != "" || cfg.Vlan != nil {
		other.Network, other.Vlan = "", nil
	}
	return reflect.DeepEqual(other.Override(cfg), cfg)
}

// nearlySame says whether two names differ by two letters at most that are wrong, missing or too many.
func nearlySame(a, b string) bool {
	const most = 2
	if len(a)-len(b) > most || len(b)-len(a) > most {
		return false
	}
	before := make([]int, len(b)+1)
	for j := range before {
		before[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			row[j+1] = min(before[j+1]+1, row[j]+1)
			if a[i] == b[j] {
				row[j+1] = min(row[j+1], before[j])
			} else {
				row[j+1] = min(row[j+1], before[j]+1)
			}
		}
		before = row
	}
	return before[len(b)] <= most
}

// checkMisdirected refuses a claim whose parameters are for a misspelt driver, unless all of its devices are prepared: a pod that has
// them runs, and is not ended by being asked for again. What is not plain is said and not refused.
func (c *Checker) checkMisdirected(claim *resourceapi.ResourceClaim, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted) error {
	asked := make([]Asked, len(devices))
	prepared := true
	for i, w := range devices {
		asked[i] = w.asked
		prepared = prepared && w.row != nil
	}
	for _, m := range misdirectedConfigs(claim, c.DriverName, asked) {
		if c.Events != nil {
			c.Events.WarnClaim(claiminfo.Ref(claim), pod, ReasonParametersIgnored, m.message)
		}
		if m.needed && !prepared {
			return permanentError{errors.New(m.message)}
		}
		c.Logger.Warn("Parameters of a claim are ignored", "claim", claiminfo.Ref(claim), "pod", claim.Namespace+"/"+pod.Name, "reason", m.message)
	}
	return nil
}
