// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"context"
	"fmt"
	"strings"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/clusterevents"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// eventRate limits the events for one cause and one object. Its unit is events per second.
	eventRate = 1. / 60
	// maxEventMessage is the API's limit.
	maxEventMessage = 1024
	// combined is the prefix that client-go adds to the message of an aggregated event.
	combined = "(combined from similar events): "
)

// Events records the driver's Kubernetes events. It sends at most one a minute for each cause and object.
type Events struct {
	node        string
	broadcaster record.EventBroadcaster
	recorder    record.EventRecorder
	startup     startup
}

var (
	_ types.Events     = (*Events)(nil)
	_ admission.Events = (*Events)(nil)
)

// NewEvents returns the event recorder of the node. It sends from the start, because the broadcaster drops an event that
// has no sink yet, and jobs start in any order.
func NewEvents(client kubernetes.Interface, node string) *Events {
	broadcaster := record.NewBroadcaster(record.WithCorrelatorOptions(record.CorrelatorOptions{BurstSize: 1, QPS: eventRate, SpamKeyFunc: causeOf}))
	recorder := broadcaster.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "cilium-network-driver", Host: node})
	broadcaster.StartRecordingToSink(clusterevents.CoreSink{Next: &typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")}})
	return &Events{node: node, broadcaster: broadcaster, recorder: recorder}
}

// causeOf returns the rate-limiting key of an event, which identifies its object and cause.
func causeOf(event *corev1.Event) string {
	message := event.Message
	if strings.HasPrefix(message, combined) {
		message = ""
	}
	object := event.InvolvedObject
	return strings.Join([]string{object.Kind, object.Namespace, object.Name, string(object.UID), event.Reason, message}, "\x00")
}

// Run ends the sending of events when the context ends.
func (e *Events) Run(ctx context.Context, _ cell.Health) error {
	<-ctx.Done()
	e.broadcaster.Shutdown()
	return nil
}

// Warn implements [types.Events].
func (e *Events) Warn(s types.Sandbox, reason, message string) {
	e.warn(podReference(s.PodNamespace, s.PodName, s.PodUID), reason, message)
}

// WarnClaim implements [admission.Events].
func (e *Events) WarnClaim(claim tables.ClaimRef, consumer resourceapi.ResourceClaimConsumerReference, reason, message string) {
	e.warn(&corev1.ObjectReference{
		APIVersion: resourceapi.SchemeGroupVersion.String(), Kind: "ResourceClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID,
	}, reason, message)
	if claiminfo.IsPod(consumer) {
		e.warn(podReference(claim.Namespace, consumer.Name, consumer.UID), reason, message)
	}
}

// The reasons of events about the health of a pod's device.
const (
	ReasonDeviceUnhealthy = "DeviceUnhealthy"
	ReasonDeviceHealthy   = "DeviceHealthy"
)

var _ devicehealth.Events = (*Events)(nil)

// Unhealthy implements [devicehealth.Events].
func (e *Events) Unhealthy(row *tables.DRAAllocation, message string) {
	e.warn(podReference(row.ClaimNamespace, row.PodName, row.PodUID), ReasonDeviceUnhealthy, message)
}

// Healthy implements [devicehealth.Events].
func (e *Events) Healthy(row *tables.DRAAllocation, message string) {
	e.recorder.Event(podReference(row.ClaimNamespace, row.PodName, row.PodUID), corev1.EventTypeNormal, ReasonDeviceHealthy, problem.Truncate(message, maxEventMessage))
}

// ConditionChanged records an event for a changed condition of the NodeConfig. The steps of a normal start are not
// warnings.
func (e *Events) ConditionChanged(config *v2alpha1.CiliumNetworkDriverNodeConfig, c metav1.Condition) {
	good := metav1.ConditionTrue
	if c.Type == v2alpha1.ConditionDegraded {
		good = metav1.ConditionFalse
	}
	object := &corev1.ObjectReference{
		APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NodeConfigKind, Name: config.Name, UID: config.UID, ResourceVersion: config.ResourceVersion,
	}
	message := fmt.Sprintf("%s is %s: %s", c.Type, c.Status, c.Message)
	overdue := func() { e.warn(object, c.Reason, fmt.Sprintf("after %s, %s", slowStartupStep, message)) }
	if e.startup.isStep(c, overdue) || c.Status == good || c.Reason == ReasonGateNotSeen {
		e.recorder.Event(object, corev1.EventTypeNormal, c.Reason, fitted(object, message))
	} else {
		e.warn(object, c.Reason, message)
	}
}

// ReasonForeignCRD is the reason of the Node event about a NodeConfig CRD that is not this driver's.
const ReasonForeignCRD = "ForeignCRD"

// ReasonOutdatedCRD is the reason of the Node event about a CRD of this driver that lacks a field of this release.
const ReasonOutdatedCRD = "OutdatedCRD"

// WarnNode records an event on the Node. Like kubelet, it uses the node's name as the UID.
func (e *Events) WarnNode(reason, message string) {
	e.warn(&corev1.ObjectReference{Kind: "Node", Name: e.node, UID: kubetypes.UID(e.node)}, reason, message)
}

func (e *Events) warn(object *corev1.ObjectReference, reason, message string) {
	e.recorder.Event(object, corev1.EventTypeWarning, reason, fitted(object, message))
}

// fitted shortens a message. For a cluster object, the API server also refuses a longer aggregated message.
func fitted(object *corev1.ObjectReference, message string) string {
	if object.Namespace == "" {
		return problem.Truncate(message, maxEventMessage-len(combined))
	}
	return problem.Truncate(message, maxEventMessage)
}

func podReference(namespace, name string, uid kubetypes.UID) *corev1.ObjectReference {
	return &corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: namespace, Name: name, UID: uid}
}
