// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// networkStatus is an element of the network-status annotation, as the Network Plumbing Working Group specifies it.
type networkStatus struct {
	Name       string      `json:"name"`
	Interface  string      `json:"interface,omitempty"`
	IPs        []string    `json:"ips,omitempty"`
	MAC        string      `json:"mac,omitempty"`
	Default    bool        `json:"default,omitempty"`
	DeviceInfo *deviceInfo `json:"device-info,omitempty"`
	Gateway    []string    `json:"gateway,omitempty"`
}

// deviceInfo follows the working group's Device Information Specification.
type deviceInfo struct {
	Type    string  `json:"type"`
	Version string  `json:"version"`
	PCI     pciInfo `json:"pci"`
}

type pciInfo struct {
	Address string `json:"pci-address"`
}

// statusReconciler writes the network-status annotation of pods.
type statusReconciler struct {
	client client.Client
	claims client.Reader
}

func addStatusReconciler(mgr manager.Manager, claims cache.Cache) error {
	return builder.ControllerManagedBy(mgr).Named("multus-status").WithOptions(controllerOptions()).
		For(&corev1.Pod{}).
		WatchesRawSource(podsOfClaims(mgr, claims)).
		Complete(&statusReconciler{client: mgr.GetClient(), claims: claims})
}

// Reconcile implements [reconcile.Reconciler]. The request names a pod.
func (r *statusReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	pod := &corev1.Pod{}
	if err := r.client.Get(ctx, request.NamespacedName, pod); err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	claims, complete, err := generatedClaims(ctx, r.claims, pod)
	if !complete {
		return reconcile.Result{}, err
	}
	devices := map[string][]claimdevices.Device{}
	// KubeVirt ignores readiness gates, and reads the PCI addresses of VFs when the guest boots. A virtual machine's pod
	// therefore gets its status once its devices are prepared. So does a DPDK pod that can read its annotations.
	isPending := pod.Status.Phase == corev1.PodPending
	isVM := kubevirt.Of(pod).Exists()
	for _, claim := range claims {
		own := claimdevices.Of(claim.ResourceClaim)
		for i := range own {
			if isPending && (isVM || (own[i].Userspace && hasNetInfo(pod))) {
				own[i].Attached = true
			}
		}
		if !slices.ContainsFunc(own, func(d claimdevices.Device) bool { return d.Attached }) {
			return reconcile.Result{}, nil
		}
		devices[claim.entry] = own
	}
	changed := pod.DeepCopy()
	// If the annotation no longer matches the claims, the pod gets no status, but must still become Ready.
	if statuses, matches := statusOf(pod, devices); matches {
		text, err := json.MarshalIndent(statuses, "", "    ")
		if err != nil {
			return reconcile.Result{}, err
		}
		changed.Annotations[multus.NetworkStatusAnnotation] = string(text)
	}
	if len(pod.Status.PodIPs) > 0 {
		passReadinessGate(changed)
	}
	return reconcile.Result{}, patchStatus(ctx, r.client, pod, changed)
}

// readinessGate keeps a pod from becoming Ready before it has its network-status annotation. Without the annotation,
// programs that watch the pod fall back to its primary address.
var readinessGate = corev1.PodReadinessGate{ConditionType: multus.NetworkStatusGate}

func addReadinessGate(pod *corev1.Pod) {
	if !slices.Contains(pod.Spec.ReadinessGates, readinessGate) {
		pod.Spec.ReadinessGates = append(pod.Spec.ReadinessGates, readinessGate)
	}
}

func passReadinessGate(pod *corev1.Pod) {
	isGate := func(c corev1.PodCondition) bool { return c.Type == readinessGate.ConditionType }
	if slices.Contains(pod.Spec.ReadinessGates, readinessGate) && !slices.ContainsFunc(pod.Status.Conditions, isGate) {
		pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{
			Type: readinessGate.ConditionType, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now(),
		})
	}
}

// statusOf returns the primary network and each selected network, once all networks are attached. devices holds the
// devices of each entry of the pod's spec.resourceClaims.
func statusOf(pod *corev1.Pod, devices map[string][]claimdevices.Device) (statuses []networkStatus, complete bool) {
	selections, err := multus.ParseNetworks(multus.AdmittedNetworks(pod.Annotations), pod.Namespace)
	if err != nil || len(selections) == 0 || !explainsClaims(selections, devices) {
		return nil, false // The annotations were changed while the webhook was not called.
	}
	// The API does not report the name of the primary CNI network.
	primary := networkStatus{Name: "default", Interface: "eth0", Default: true}
	for _, ip := range pod.Status.PodIPs {
		primary.IPs = append(primary.IPs, ip.IP)
	}
	statuses = append(statuses, primary)
	for _, s := range selections {
		status, attached := selectionStatus(s, devices)
		if !attached {
			return nil, false
		}
		statuses = append(statuses, status)
	}
	return statuses, true
}

// explainsClaims reports whether each of the pod's claims belongs to a selection.
func explainsClaims(selections []multus.Selection, devices map[string][]claimdevices.Device) bool {
	for entry := range devices {
		if !slices.ContainsFunc(selections, func(s multus.Selection) bool { return entry == multus.NamePrefix+s.ID }) {
			return false
		}
	}
	return true
}

func selectionStatus(s multus.Selection, devices map[string][]claimdevices.Device) (networkStatus, bool) {
	status := networkStatus{Name: s.Network.String()}
	own, hasClaim := devices[multus.NamePrefix+s.ID]
	if !hasClaim {
		return memberStatus(s, devices)
	}
	for _, d := range own {
		if !d.Attached || d.BondMember > 0 { // The first member of a bond has the bond's addresses.
			continue
		}
		status.Interface = s.Interface
		status.MAC = d.MAC
		if d.Bond == "" {
			status.DeviceInfo = deviceInfoOf(d)
		}
		for _, addr := range d.Addresses {
			status.IPs = append(status.IPs, addr.String())
		}
		for _, gateway := range s.Gateways {
			status.Gateway = append(status.Gateway, gateway.String())
		}
		return status, true
	}
	return status, false
}

// memberStatus describes a member of a bond. Its device is in the bond's claim, and the agent names its interface.
func memberStatus(s multus.Selection, devices map[string][]claimdevices.Device) (networkStatus, bool) {
	for _, list := range devices {
		if i := slices.IndexFunc(list, func(d claimdevices.Device) bool { return d.Request == s.ID }); i >= 0 {
			d := list[i]
			return networkStatus{Name: s.Network.String(), Interface: d.Interface, DeviceInfo: deviceInfoOf(d)}, true
		}
	}
	return networkStatus{}, false
}

func deviceInfoOf(d claimdevices.Device) *deviceInfo {
	if d.PCIAddress == "" {
		return nil
	}
	return &deviceInfo{Type: "pci", Version: "1.1.0", PCI: pciInfo{Address: d.PCIAddress}}
}
