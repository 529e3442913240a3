// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/balancers"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/classes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/poolindex"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/prefixes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/ranges"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
)

// conflictDelay is the interval at which a conflicting network is reevaluated.
const conflictDelay = 15 * time.Second

// Reasons of the conditions.
const (
	reasonReady       = "Ready"
	reasonInvalid     = "Invalid"
	reasonConflicting = "Conflicting"
	reasonNoVLAN      = "NoVLAN"
	reasonVLAN        = "VLAN"

	reasonOtherNamespaces = "OtherNamespaces"
)

// statusReconciler writes the status of networks.
type statusReconciler struct {
	log       *slog.Logger
	client    client.Client
	index     *addressIndex
	segments  *l2segment.Table
	prefixes  *prefixes.Controller
	classes   *classes.Controller
	balancers *balancers.Tracker
	ranges    *ranges.Finder
	pools     *poolindex.Index
	metrics   *metrics
	events    events.EventRecorder
}

// nodeConfigs returns a handler that tracks which pools share PFs, and enqueues all networks when that changes.
func (r *statusReconciler) nodeConfigs() handler.EventHandler {
	set := func(ctx context.Context, node client.Object, pools []nodeconfigs.Pool, q queue) {
		pfs := map[string][]string{}
		for i := range pools {
			pfs[pools[i].Name] = pools[i].PFs
		}
		if !r.segments.Set(node.GetName(), pfs) {
			return
		}
		for _, request := range r.requests(ctx, func(*v2alpha1.CiliumNetworkDriverNetwork) bool { return true }) {
			q.Add(request)
		}
	}
	present := func(ctx context.Context, o client.Object, q queue) {
		if c, ok := o.(*nodeconfigs.NodeConfig); ok {
			set(ctx, c, c.Status.Pools, q)
		}
	}
	return handler.Funcs{
		CreateFunc: func(ctx context.Context, e event.CreateEvent, q queue) { present(ctx, e.Object, q) },
		UpdateFunc: func(ctx context.Context, e event.UpdateEvent, q queue) { present(ctx, e.ObjectNew, q) },
		DeleteFunc: func(ctx context.Context, e event.DeleteEvent, q queue) { set(ctx, e.Object, nil, q) },
	}
}

// affected returns a request for a network, and for those whose conflicts it can start or resolve.
func (r *statusReconciler) affected(ctx context.Context, changed client.Object) []reconcile.Request {
	return append(r.requests(ctx, sharesSubnetWith(changed.(*v2alpha1.CiliumNetworkDriverNetwork))),
		reconcile.Request{NamespacedName: client.ObjectKeyFromObject(changed)})
}

type networkFilter func(*v2alpha1.CiliumNetworkDriverNetwork) bool

func sharesSubnetWith(network *v2alpha1.CiliumNetworkDriverNetwork) networkFilter {
	var own []netip.Prefix
	for _, s := range network.Spec.Subnets {
		own = append(own, s.Prefix())
	}
	return func(other *v2alpha1.CiliumNetworkDriverNetwork) bool {
		for _, s := range other.Spec.Subnets {
			if slices.ContainsFunc(own, s.Prefix().Overlaps) {
				return true
			}
		}
		return false
	}
}

// list returns networks of the cache, which must not be changed.
func (r *statusReconciler) list(ctx context.Context, keep networkFilter) (kept []v2alpha1.CiliumNetworkDriverNetwork, _ error) {
	all := &v2alpha1.CiliumNetworkDriverNetworkList{}
	err := r.client.List(ctx, all, client.UnsafeDisableDeepCopy)
	for i := range all.Items {
		if keep(&all.Items[i]) {
			kept = append(kept, all.Items[i])
		}
	}
	return kept, err
}

func (r *statusReconciler) requests(ctx context.Context, keep networkFilter) (requests []reconcile.Request) {
	networks, err := r.list(ctx, keep)
	if err != nil {
		r.log.Error("Cannot list networks", "error", err)
	}
	for i := range networks {
		requests = append(requests, reconcile.Request{NamespacedName: types.NamespacedName{Name: networks[i].Name}})
	}
	return requests
}

// Reconcile implements [reconcile.Reconciler].
func (r *statusReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	if !r.index.ready() {
		return reconcile.Result{RequeueAfter: countDelay}, nil
	}
	if !r.balancers.Ready() {
		return reconcile.Result{}, nil
	}
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	if err := r.client.Get(ctx, request.NamespacedName, network); err != nil {
		r.balancers.Forget(request.Name)
		r.metrics.setMissing(request.Name, r.index.claimsOf(request.Name) > 0)
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	neighbors, err := r.list(ctx, sharesSubnetWith(network))
	if err != nil {
		return reconcile.Result{}, err
	}
	before := network.DeepCopy()
	overlaps, knowsRanges := r.ranges.WrittenOverlaps(network)
	network.Status.HasServed = network.Status.ShowsService()
	if !knowsRanges && !network.Status.HasServed {
		return reconcile.Result{}, nil // The finder's first result brings the network back.
	}
	network.Status.ObservedGeneration = network.Generation
	moreEventsIn := r.balancers.Report(network, r.index.allocatedIn(network.Name))
	count(network, r.index.ofNetwork(network.Name), r.index.claimsOf(network.Name), r.reportPrefixes(network))
	setConditions(network, neighbors, r.index.near(network), r.segments.Between)
	network.Status.HasServed = network.Status.ShowsService()
	holdBackOverlap(network, before, overlaps)
	r.classes.SetCondition(network)
	r.ranges.Report(network)
	if err := r.reportSharedVLAN(ctx, network); err != nil {
		return reconcile.Result{}, err
	}
	result := reconcile.Result{RequeueAfter: r.reportNodes(ctx, network)}
	network.Status.HasServed = network.Status.ShowsService()
	r.metrics.set(network)
	if meta.IsStatusConditionTrue(network.Status.Conditions, v2alpha1.ConditionNetworkConflicting) {
		result.RequeueAfter = conflictDelay // No event reports the release of another network's address.
	}
	if moreEventsIn > 0 && (result.RequeueAfter == 0 || moreEventsIn < result.RequeueAfter) {
		result.RequeueAfter = moreEventsIn
	}
	if reflect.DeepEqual(before.Status, network.Status) {
		return result, nil
	}
	if err := r.client.Status().Patch(ctx, network, client.MergeFrom(before)); err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	was, is := readyOf(before), readyOf(network)
	if was != is {
		r.log.Info("Network readiness changed", "network", network.Name, "before", was, "now", is)
		kind := corev1.EventTypeWarning
		if is == reasonReady {
			kind = corev1.EventTypeNormal
		}
		regarding := &corev1.ObjectReference{
			APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NetworkKind,
			Name: network.Name, UID: network.UID,
		}
		ready := meta.FindStatusCondition(network.Status.Conditions, v2alpha1.ConditionReady)
		r.events.Eventf(regarding, nil, kind, is, "Judge", "%s", truncated(ready.Message))
	}
	return result, nil
}

// reportNodes counts the nodes that serve a network whose condition Ready is set. It returns the time after which the
// conditions change by themselves, or 0.
func (r *statusReconciler) reportNodes(ctx context.Context, network *v2alpha1.CiliumNetworkDriverNetwork) (changesIn time.Duration) {
	status := serving.Status{Conditions: &network.Status.Conditions, Generation: network.Generation, Now: time.Now()}
	var nodes int32
	switch ready := *meta.FindStatusCondition(network.Status.Conditions, v2alpha1.ConditionReady); ready.Reason {
	case reasonInvalid, v2alpha1.ReasonSubnetOverlaps:
		status.ReportInvalid(ready.Reason, ready.Message)
	case reasonConflicting:
		status.ReportConflict(ready.Reason, ready.Message)
	default:
		tally := r.pools.Tally(&network.Spec, r.withoutSubnet(ctx, network))
		if tally.Nodes() == 0 && r.selectsNode(ctx, network.Spec.Device) {
			tally.Pending = fmt.Sprintf("No NodeConfig has its device yet; each needs a CiliumNode, and takes at most %d "+
				"different devices", v2alpha1.MaxWishes)
		}
		nodes, changesIn = status.Report(tally)
	}
	network.Status.ServingNodes = &nodes
	return changesIn
}

// selectsNode reports whether a network's device, which may be nil, is for an existing node.
func (r *statusReconciler) selectsNode(ctx context.Context, device *v2alpha1.NetworkDevice) bool {
	if device == nil {
		return false
	}
	nodes := &corev1.NodeList{}
	selector, err := metav1.LabelSelectorAsSelector(cmp.Or(device.NodeSelector, &v2alpha1.LabelSelector{}).AsLabelSelector())
	return err == nil && r.client.List(ctx, nodes, client.MatchingLabelsSelector{Selector: selector}, client.Limit(1),
		client.UnsafeDisableDeepCopy) == nil && len(nodes.Items) > 0
}

// reportPrefixes sets the condition PrefixesAssigned, and returns the addresses of the nodes' prefixes or nil.
func (r *statusReconciler) reportPrefixes(network *v2alpha1.CiliumNetworkDriverNetwork) *netipx.IPSet {
	if !network.Spec.HasPerNodeSubnets() {
		meta.RemoveStatusCondition(&network.Status.Conditions, v2alpha1.ConditionPrefixesAssigned)
		return nil
	}
	report, isCurrent := r.prefixes.Report(network)
	if isCurrent {
		meta.SetStatusCondition(&network.Status.Conditions, report.Condition)
	}
	return report.Addresses
}

func readyOf(n *v2alpha1.CiliumNetworkDriverNetwork) string {
	if c := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionReady); c != nil {
		return c.Reason
	}
	return ""
}

// setConditions sets the network's conditions. addresses holds those of other networks. Newer networks
// count too, because they may have allocated addresses before this network was changed to overlap them.
func setConditions(network *v2alpha1.CiliumNetworkDriverNetwork, all []v2alpha1.CiliumNetworkDriverNetwork,
	addresses iter.Seq[*address],
	segments v2alpha1.SharedSegment) {
	ready := metav1.Condition{Type: v2alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: reasonReady, Message: "claims can join"}
	conflicting := metav1.Condition{Type: v2alpha1.ConditionNetworkConflicting, Status: metav1.ConditionFalse, Reason: reasonReady}
	if err := network.Validate(); err != nil {
		ready.Status = metav1.ConditionFalse
		ready.Reason = reasonInvalid
		ready.Message = truncated(err.Error())
	} else if message := network.Conflict(all, segments); message != "" {
		message = truncated(message)
		ready.Status = metav1.ConditionFalse
		ready.Reason = reasonConflicting
		ready.Message = message
		conflicting.Status = metav1.ConditionTrue
		conflicting.Reason = reasonConflicting
		conflicting.Message = message
	} else if notes := withoutEffect(&network.Spec); len(notes) > 0 {
		ready.Message = truncated(ready.Message + ", but " + strings.Join(notes, "; "))
	}
	if ready.Status == metav1.ConditionTrue {
		if message := truncated(stillUsed(network, addresses, segments)); message != "" {
			conflicting.Status = metav1.ConditionTrue
			conflicting.Message = message
			conflicting.Reason = l2segment.ReasonAddressesInUse
		}
	}
	network.Status.DisjointGeneration = 0
	if ready.Status == metav1.ConditionTrue && network.IsDisjoint(all) {
		network.Status.DisjointGeneration = network.Generation
	}
	untagged := metav1.Condition{Type: v2alpha1.ConditionNetworkUntagged, Status: metav1.ConditionFalse, Reason: reasonVLAN}
	isUntagged := func(s *v2alpha1.CiliumNetworkDriverNetworkSpec) bool { return s.Vlan == 0 }
	if slices.ContainsFunc(network.Spec.Segments(), isUntagged) {
		untagged.Status = metav1.ConditionTrue
		untagged.Reason = reasonNoVLAN
		untagged.Message = "The network has no VLAN, so a pod that is allowed to forge frames can add VLAN tags " +
			"and reach every VLAN that the NIC's switch port carries"
	}
	for _, c := range []metav1.Condition{ready, conflicting, untagged} {
		c.ObservedGeneration = network.Generation
		meta.SetStatusCondition(&network.Status.Conditions, c)
	}
}

// stillUsed describes an address in the network's ranges and L2 segment that a device obtained from another network,
// or returns "". That other network may have been changed or deleted since.
func stillUsed(
	network *v2alpha1.CiliumNetworkDriverNetwork, addresses iter.Seq[*address], segments v2alpha1.SharedSegment,
) string {
	for _, spec := range network.Spec.Segments() {
		if message := stillUsedOn(spec, addresses, segments); message != "" {
			return message
		}
	}
	return ""
}

func stillUsedOn(
	spec *v2alpha1.CiliumNetworkDriverNetworkSpec, addresses iter.Seq[*address], segments v2alpha1.SharedSegment,
) string {
	managed := spec.ManagedAddresses()
	reaches := map[string]string{} // keyed by pool
	for a := range addresses {
		if !a.inUse() || a.vlan != spec.Vlan || !managed.Contains(a.addr) {
			continue
		}
		how, known := reaches[a.pool]
		if !known {
			how = spec.Reaches(a.vlan, []string{a.pool}, segments)
			reaches[a.pool] = how
		}
		if how != "" {
			return fmt.Sprintf("pod %s/%s still has address %s, from network %s, %s", a.namespace, a.pod, a.addr, a.network, how)
		}
	}
	return ""
}

// truncated limits the length of a condition or event message.
func truncated(message string) string { return message[:min(len(message), 1024)] }
