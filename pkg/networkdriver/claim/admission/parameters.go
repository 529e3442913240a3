// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// These constants rank how specifically a configuration names a request. More specific configurations are applied
// later.
const (
	notNamed = iota
	namesAll
	namesRequest
	namesSubrequest
)

// Asked holds the parameters that are requested for one device.
type Asked struct {
	types.DeviceConfig
	// ByClaim holds the parameters that the claim itself sets. The rest come from the administrator's DeviceClass.
	ByClaim types.DeviceConfig
	// Class is the request's DeviceClass. FromClass holds that class's parameters as the claim's allocation lists them.
	Class     string
	FromClass [][]byte
}

// ResolveConfigs returns the parameters for each of the driver's allocation results, in the same order.
//
// DeviceClass configurations are applied before those of the claim. Within each group, a configuration for all requests
// comes first, then one for the request, then one for the subrequest. Ties keep their order in the allocation. A later
// configuration overrides only the parameters that it sets. Configurations for other drivers, or for none of this
// driver's requests, are ignored.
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
				cfg, err = types.ParseDeviceConfig(entry.Opaque.Parameters.Raw)
				if err != nil {
					return nil, permanentError{fmt.Errorf("request %q: %s: %w", result.Request, origin, err)}
				}
				parsed = true
			}
			layers[i] = append(layers[i], layer{rank: rank + exactness, byClaim: entry.Source == resourceapi.AllocationConfigSourceClaim, cfg: cfg,
				raw: entry.Opaque.Parameters.Raw})
		}
	}
	asked := make([]Asked, len(results))
	classes := claimdevices.ClassByRequest(claim)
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
		asked[i].DeviceConfig = asked[i].WithAllAddresses()
		if name := uniqueParameter(asked[i].DeviceConfig); name != "" && isForSeveral(claim, results, result.Request) {
			return nil, permanentError{problem.Errorf("request %q: parameters: %s: the request is for several devices "+
				"(count, or allocationMode All), which cannot all have them", result.Request, name).
				Fix("make a request for each")}
		}
		if err := asked[i].CheckTogether(); err != nil {
			return nil, permanentError{fmt.Errorf("request %q: all parameters together: %w", result.Request, err)}
		}
	}
	return asked, nil
}

// uniqueParameter returns the name of a parameter whose value only one interface can have, or "". The devices of a bond
// are one interface.
func uniqueParameter(config types.DeviceConfig) string {
	switch {
	case config.Bond != nil:
		return ""
	case len(config.Addresses) > 0:
		return "addresses"
	case config.MAC != "":
		return "mac"
	}
	return ""
}

// isForSeveral reports whether the request or subrequest has, or could have, more than one device.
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

// originOf returns the rank of a configuration's source, and a description of the source for messages. A class
// configuration that lists no requests is accepted only if the claim uses a single class. Schedulers without the fix
// for Kubernetes issue 134789 never list the requests; newer schedulers omit them only if the configuration applies to
// all requests.
func originOf(claim *resourceapi.ResourceClaim, results []resourceapi.DeviceRequestAllocationResult,
	entry resourceapi.DeviceAllocationConfiguration,
) (rank int, origin string, err error) {
	switch entry.Source {
	case resourceapi.AllocationConfigSourceClaim:
		return 1 + namesSubrequest, "parameters", nil
	case resourceapi.AllocationConfigSourceClass:
		if len(entry.Requests) == 0 {
			if classes := classesOf(claim, results); len(classes) > 1 {
				return 0, "", problem.Errorf("requests %s: parameters from a device class are ambiguous: the "+
					"scheduler does not say which request they belong to, and the claim uses the classes %s",
					quoteAll(requestNames(results)), quoteAll(classes)).
					Fix("use one class, or one claim for each")
			}
		}
		return 0, "parameters from the device class", nil
	default:
		return 0, "", fmt.Errorf("requests %s: parameters come from %q, which is neither %s nor %s", quoteAll(requestNames(results)),
			entry.Source, resourceapi.AllocationConfigSourceClass, resourceapi.AllocationConfigSourceClaim)
	}
}

// asWritten returns the request names that the claim's spec lists for a configuration. It also returns the
// configurations that follow that one in the spec. Newer schedulers omit the names from the allocation if they cover
// all requests. Without the spec, a configuration that names the claim's only request would get the lower precedence of
// a configuration for all requests.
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

// sameJSON reports whether two JSON documents are equal apart from formatting and key order.
func sameJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

// exactnessOf returns how specifically names selects the request, which is "request" or "request/subrequest". An empty
// list selects every request.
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
	classes := claimdevices.ClassByRequest(claim)
	var used []string
	for _, result := range results {
		used = append(used, classes[result.Request])
	}
	slices.Sort(used)
	return slices.Compact(used)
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

// ReasonParametersIgnored is the event reason for a claim with parameters for a driver that none of its devices uses.
const ReasonParametersIgnored = "ParametersIgnored"

// Events warns the owners of a claim and of its pod about likely mistakes.
type Events interface {
	// WarnClaim records an event on the claim, and on the consumer if it is a pod. Delivery is asynchronous and best
	// effort.
	WarnClaim(claim tables.ClaimRef, consumer resourceapi.ResourceClaimConsumerReference, reason, message string)
}

// misdirected describes parameters for a driver that none of the claim's devices uses. No driver reads them, and
// neither the API server nor the scheduler rejects a misspelt driver name.
type misdirected struct {
	// message describes the parameters and the fix.
	message string
	// needed is true if the parameters are evidently meant for a device of this driver.
	needed bool
}

// misdirectedConfigs returns the parameters in the claim's allocation whose driver has no device in it. asked holds the
// parameters of this driver's devices, and is not empty.
//
// A driver can be absent for a good reason: the scheduler may have chosen another alternative. The function therefore
// examines the content of the parameters. The parameters are meant for this driver if they parse as its own and set
// something that is otherwise unset, or if they do not parse and the driver name is nearly this driver's. Ignoring them
// would put the pod in the wrong network.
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
		where := "parameters from the device class"
		byClaim := entry.Source == resourceapi.AllocationConfigSourceClaim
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
				m.message += fmt.Sprintf(", and they cannot be parsed: %v", err)
			case err != nil || covers(present, cfg):
				continue
			}
			m.needed = true
			m.message = problem.Sprintf(
				"request %q: %s; they seem to be meant for %s, and the device would be misconfigured without them",
				result.Request, m.message, driver).
				Fix("correct the name or, if they are for another alternative, name its subrequest in their requests " +
					"field")
			break
		}
		if !m.needed {
			m.message += ": they are ignored"
		}
		found = append(found, m)
	}
	return found
}

// covers reports whether cfg sets every parameter that other sets. Network and VLAN count as one parameter, because
// both select the L2 segment.
func covers(cfg, other types.DeviceConfig) bool {
	if cfg.Network != "" || cfg.Vlan != nil {
		other.Network = ""
		other.Vlan = nil
	}
	return reflect.DeepEqual(other.Override(cfg), cfg)
}

// nearlySame reports whether the edit distance between two names is at most two.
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

// checkMisdirected refuses a claim whose parameters name a misspelt driver. If all devices are already prepared it only
// warns, so that a repeated Prepare does not break a running pod. If it is unclear which driver the parameters are
// meant for, the result is also a warning.
func (c *Checker) checkMisdirected(claim *resourceapi.ResourceClaim, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted) error {
	asked := make([]Asked, len(devices))
	prepared := true
	for i, w := range devices {
		asked[i] = w.asked
		prepared = prepared && w.row != nil
	}
	for _, m := range misdirectedConfigs(claim, c.DriverName, asked) {
		c.Events.WarnClaim(claiminfo.Ref(claim), pod, ReasonParametersIgnored, m.message)
		if m.needed && !prepared {
			return permanentError{errors.New(m.message)}
		}
		c.Logger.Warn("Parameters of a claim are ignored", "claim", claiminfo.Ref(claim), "pod", claim.Namespace+"/"+pod.Name, "reason", m.message)
	}
	return nil
}
