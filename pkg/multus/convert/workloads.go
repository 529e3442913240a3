// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apiresource "k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// workload is a pod or a pod template that uses a network or a resource of the input.
type workload struct {
	name string
	// pod has only the fields that concern its networks.
	pod *corev1.Pod
	// limits are the pod's extended resources, sorted.
	limits     []string
	selections []multus.Selection
	// attachments has an item for each selection, which is nil if the input lacks the network.
	attachments []*attachment
	// failure is the first known reason why its pods will not start.
	failure string
	changes []string
	// sources are the objects whose changes it has.
	sources []*source
	// doubts are reasons why its pods may not start, which the converter cannot check.
	doubts []string
	// bindings are the binding plugins of a KubeVirt machine.
	bindings []string
	// coreBindings has its other bindings, by the index of the selection.
	coreBindings map[int]string
	// choosesMAC has the indexes of the selections for which a machine sets macAddress.
	choosesMAC map[int]bool
	// isMachine is true for a KubeVirt machine.
	isMachine bool
	controller
	// role tells its template from the others of its object. job has all of those, if they run together.
	role string
	job  []*workload
	// These are the results of the functions with the same names.
	hasExclusiveCPUs, mayBindDrivers, mayBypassPolicy, hasNetAdmin, isExempt, addsNetRaw, servesDHCP bool
}

func (w *workload) failf(format string, args ...any) {
	if w.failure == "" { // Only the first failure is reported.
		w.failure = fmt.Sprintf(format, args...)
	}
}

// templateParameter matches a parameter of an OpenShift Template or of envsubst.
var templateParameter = regexp.MustCompile(`\$\{\w{1,64}\}`)

// readWorkloads reports whether an object has workloads.
func (c *converter) readWorkloads(o manifest.Object) (found bool) {
	doubts := sync.OnceValue(func() []string { return doubtsAbout(o) })
	pods := findPods(o.Content)
	for _, w := range pods {
		pod := w.pod
		if w.role != "" && len(pods) > 1 {
			w.name = " (" + advice.Word(w.role) + ")"
		}
		w.name = describe(o) + w.name
		pod.Namespace = cmp.Or(c.nameOf(o).Namespace, metav1.NamespaceDefault)
		if pod.Spec.HostNetwork {
			pod.Annotations = nil // The runtime never called Multus for it.
		}
		var err error
		w.selections, err = multus.ParseNetworks(pod.Annotations[multus.NetworksAnnotation], pod.Namespace)
		if name := templateParameter.FindString(pod.Annotations[multus.NetworksAnnotation]); name != "" {
			field := "annotation"
			if w.isMachine {
				field = "networkName"
			}
			w.failf("its %s has the unresolved parameter %s; convert the processed template", field, name)
		} else if err != nil {
			w.failf("the webhook will refuse its annotation: %v", err)
		}
		if name := pod.Annotations[multus.DefaultNetworkAnnotation]; name != "" && w.isMachine {
			w.failf("the driver cannot replace its primary network; remove default: true from the network %.320q, "+
				"which the guest then gets as an additional one", name)
		} else if name != "" {
			w.failf("%v", multus.ErrDefaultNetwork)
		}
		c.checkBindingPlugins(w)
		isOurs := func(limit string) bool { return c.definedBy[cmp.Or(c.findResource(limit), limit)] != nil }
		if len(w.selections)+len(w.bindings) == 0 && w.failure == "" && !slices.ContainsFunc(w.limits, isOurs) {
			continue
		}
		for _, s := range w.selections {
			w.attachments = append(w.attachments, c.findAttachment(s.Network, o))
			c.general["Pods keep their annotation. They need the Helm value multusAnnotations.enabled, and Multus must "+
				"be removed, also from any chart or operator that installs it."] = true
		}
		if o.Text("metadata", "annotations", corev1.MirrorPodAnnotationKey) != "" {
			w.failf("a static pod cannot have a claim; make it a DaemonSet")
		}
		if w.isMachine {
			w.serveMachine()
		}
		w.doubts = append(w.doubts, doubts()...)
		c.workloads = append(c.workloads, w)
		found = true
	}
	return found
}

// findAttachment returns the attachment that a workload names, or nil. Kustomize, Flux or kubectl may supply the
// namespace of an attachment.
func (c *converter) findAttachment(name types.NamespacedName, user manifest.Object) *attachment {
	if a := c.attachments[name]; a != nil {
		return a
	}
	a := c.attachments[types.NamespacedName{Name: name.Name}]
	if a != nil && (name.Namespace != metav1.NamespaceDefault || c.nameOf(user).Namespace != "") {
		a.source.remarkf("it has no namespace; apply its template in %s, where a workload expects it", name.Namespace)
	}
	return a
}

// findPods returns the pods and pod templates at any depth of an object of any kind. Annotations elsewhere, as in the
// values of a chart, and the networks of a KubeVirt machine or of Rook count as pods too. The name of a result is only
// what distinguishes it within the object.
func findPods(content map[string]any) (pods []*workload) {
	otherSysctls := sync.OnceValue(func() map[string]any { return sysctlsIn(content) })
	// creator is that of the next pod, because walk reaches a controller before its template.
	single := readController(nil)
	creator := single
	add := func(annotations map[string]string, spec any) *workload {
		maps.DeleteFunc(annotations, func(key, _ string) bool {
			return key != multus.NetworksAnnotation && key != multus.DefaultNetworkAnnotation
		})
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Annotations: annotations}, Spec: podSpec(spec)}
		pods = append(pods, &workload{
			pod: pod, limits: limitsOf(pod), hasExclusiveCPUs: hasExclusiveCPUs(spec), mayBindDrivers: mayBindDrivers(spec),
			mayBypassPolicy: mayBypassPolicy(spec), hasNetAdmin: hasNetAdmin(spec), isExempt: isExempt(spec),
			addsNetRaw: addsNetRaw(spec), servesDHCP: servesDHCP(spec), controller: creator,
		})
		creator = single
		return pods[len(pods)-1]
	}
	var job []*workload
	walkBelow(nil, content, func(steps []step, m map[string]any) bool {
		_, isAnnotations := m[multus.NetworksAnnotation].(string)
		if m["kind"] == "Pod" || len(listAt(m, "spec", "template", "spec", "containers")) > 0 {
			creator = readController(m)
		}
		switch {
		case len(listAt(m, "spec", "containers")) > 0, m["kind"] == "Pod" && m["metadata"] != nil:
			w := add(textsAt(m, "metadata", "annotations"), m["spec"])
			w.replicas = podsAt(steps)
			w.role = roleAt(steps)
			if !isNested(steps) {
				job = append(job, w)
			}
		case isAnnotations:
			add(textsAt(m), otherSysctls()).doubts = []string{
				"only its annotation and sysctls were checked; to have the rest checked, include the rendered pod",
			}
		case m["provider"] == "multus" && m["selectors"] != nil:
			selectors := textsAt(m, "selectors")
			for _, role := range slices.Sorted(maps.Keys(selectors)) {
				w := add(map[string]string{multus.NetworksAnnotation: selectors[role]}, nil)
				w.name = " (" + role + " network)"
				w.doubts = []string{"only its network was checked; to have the rest checked, include a pod of Ceph"}
			}
		case m["domain"] != nil && len(listAt(m, "networks")) > 0:
			annotations := map[string]string{}
			core := map[int]string{}
			choosesMAC := map[int]bool{}
			interfaces := interfacesOf(m)
			for _, network := range listAt(m, "networks") {
				if n := textsAt(network, "multus"); n["default"] == "true" {
					annotations[multus.DefaultNetworkAnnotation] = n["networkName"]
				} else if n["networkName"] != "" {
					annotations[multus.NetworksAnnotation] += n["networkName"] + ","
					iface := interfaces[textsAt(network)["name"]]
					choosesMAC[len(core)] = textsAt(iface)["macAddress"] != ""
					core[len(core)] = coreBinding(iface)
				}
			}
			w := add(annotations, nil)
			w.isMachine = true
			w.bindings = bindingPlugins(m)
			w.coreBindings = core
			w.choosesMAC = choosesMAC
			w.hasExclusiveCPUs = textsAt(m, "domain", "cpu")["dedicatedCpuPlacement"] == "true"
		default:
			return true
		}
		return false
	})
	for _, w := range job {
		w.job = job
	}
	return pods
}

func podSpec(value any) corev1.PodSpec {
	spec := corev1.PodSpec{
		HostNetwork:     strings.EqualFold(textsAt(value)["hostNetwork"], "true"),
		SecurityContext: &corev1.PodSecurityContext{},
		NodeSelector:    textsAt(value, "nodeSelector"),
	}
	for _, item := range listAt(value, "securityContext", "sysctls") {
		s := textsAt(item)
		spec.SecurityContext.Sysctls = append(spec.SecurityContext.Sysctls,
			corev1.Sysctl{Name: s["name"], Value: s["value"]})
	}
	for _, item := range containersAt(value) {
		limits := corev1.ResourceList{}
		for name, text := range textsAt(item, "resources", "limits") {
			if count, _ := strconv.ParseInt(text, 10, 64); count > 0 && strings.Contains(name, "/") {
				limits[corev1.ResourceName(name)] = *apiresource.NewQuantity(count, apiresource.DecimalSI)
			}
		}
		spec.Containers = append(spec.Containers,
			corev1.Container{Name: textsAt(item)["name"], Resources: corev1.ResourceRequirements{Limits: limits}})
	}
	return spec
}

func limitsOf(pod *corev1.Pod) (names []string) {
	for _, container := range pod.Spec.Containers {
		for name := range container.Resources.Limits {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// findBondMembers gives each bond its members, which only its pods name.
func (c *converter) findBondMembers() {
	members := map[*attachment][]*attachment{}
	for _, w := range c.workloads {
		for _, a := range w.attachments {
			if a == nil {
				continue
			}
			for i, m := range w.attachments {
				if m != nil && !m.source.failed() && slices.Contains(a.bondLinks, w.selections[i].Interface) &&
					!slices.Contains(members[a], m) {
					members[a] = append(members[a], m)
				}
			}
		}
	}
	for _, a := range c.attachments {
		if a.plugin == pluginBond {
			c.adoptMembers(a, members[a])
		}
	}
}

// serveLimits lets the DeviceClass serve an extended resource that pods request without a network.
func (c *converter) serveLimits() {
	for _, w := range c.workloads {
		for _, limit := range w.limits {
			r := c.resources[c.findResource(limit)]
			switch {
			case c.definedBy[limit] != nil && c.definedBy[limit].isAccelerator:
				w.doubts = append(w.doubts, "for its accelerator "+limit+", "+keepDevicePlugin)
			case r == nil && c.definedBy[limit] != nil && c.definedBy[limit].failed():
				w.failf("its resource %s is not converted", limit)
			case slices.ContainsFunc(w.attachments,
				func(a *attachment) bool { return a == nil || a.resourceName == limit }):
			case r == nil && c.definedBy[limit] != nil:
				w.failf("only a network replaces its resource %s; add one to its annotation", limit)
			case r == nil:
			case w.pod.Spec.HostNetwork:
				w.failf("a pod with hostNetwork cannot have a device of %s", limit)
			case c.RestrictClaims:
				w.failf("--restrict-claims refuses its limit %s, which names no network; add one to its annotation", limit)
			case r.extendedName != "" && r.extendedName != limit:
				w.failf("other pods request its resource %s as %s; use one name", limit, r.extendedName)
			default:
				r.extendedName = limit
				if r.driver == "" {
					w.changes = append(w.changes, "its limit "+limit+" also moves the device's interface into the pod")
				}
			}
		}
	}
	for _, p := range c.pools {
		r := c.resources[p.resourceKey]
		if !r.hasNetwork && c.definedBy[p.resourceKey] != nil {
			r.extendedName = cmp.Or(r.extendedName, r.device)
		}
		if r.extendedName != "" {
			if !r.hasNetwork {
				p.includePhysicalNICs()
			}
			p.source.advise("A DeviceClass with extendedResourceName serves the limits of pods without a network. " +
				"That needs the feature gate DRAExtendedResource.")
		}
	}
}
