// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claim wires the agent's part "claim": the life cycle of a claim, from kubelet's Prepare through the runtime's
// hooks to the release, and its restore after a restart. The packages below this directory do the work.
//
// Most components are provided in two steps, first their parameters and then the component. A test can thus replace
// one dependency with cell.DecorateAll, and gets all others as the product has them.
package claim

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/services"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/clusterview"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// Cell lists the components in the order in which a claim meets them.
var Cell = cell.Module("claim", "Prepares and attaches and releases the devices of claims",
	// kubelet asks for Prepare, and the container runtime announces the pod's sandbox; see plugins.go.
	cell.Provide(kubeletParams, dra.New, hookParams, nri.New, newRuntime, newNUMAChecker),
	// Admission checks the claim against its pod, its pools and its networks; see admit.go.
	cell.Provide(newConsumers, newReservations, admissionParams, admission.New),
	// The manager conducts each step, and the restorer rebuilds its state after a restart; see conduct.go.
	cell.Provide(managerParams, allocation.New, newChanges, failedMembers),
	cell.Provide(restorerParams, allocation.NewRestorer, newReturningClaims, newStartup),
	// The executor makes all changes to devices and pods; see execute.go.
	cell.Provide(newHost, executorDependencies, newExecutor),
	// IPAM allocates addresses, DHCP leases them, and probes detect duplicates; see addresses.go.
	cell.Provide(ipamParams, ipam.NewBackgroundAllocator, newResolver, newDHCPClient, newProber, newAddressSteps),
	// The addresses of Services move between running pods; see addresses.go too.
	cell.Provide(servicesParams, services.New),
	// The journal, the claim's status and the pod's metadata files record the result; see record.go.
	cell.Provide(newJournal, writerParams, claimstatus.NewWriter, metadataParams, metadata.New, newReports),
	cell.Invoke(addJobs),
)

// API is this part's access to the API server. Fields that begin with Priority are for requests that kubelet or the
// container runtime wait for.
type API struct {
	Client, PriorityClient kubernetes.Interface
	Core, PriorityCore     ipam.Cluster
	// Claims and PriorityClaims share ClaimCache.
	Claims, PriorityClaims claimstatus.ClaimClient
	ClaimCache             *claimstatus.Cache
	Classes                admission.Classes
	Networks               ipam.Reader
	Addresses              ipam.Objects
	PrefixSets             ipam.PrefixSets
	ServiceAddresses       services.Objects
	// ListPods lists the node's pods. It retries until the context ends.
	ListPods func(context.Context) ([]*corev1.Pod, error)
	// CheckCRDs returns an error while the CRDs are not usable.
	CheckCRDs func(context.Context) error
}

// Watched is what the agent's watches have read of the node's objects. The channels are closed at the next change.
type Watched struct {
	NodeLabels func() labels.Set
	NodeUID    func() (kubetypes.UID, <-chan struct{})
	// Annotations are those that the operator writes on the NodeConfig.
	Annotations func() (map[string]string, <-chan struct{})
	// Kubernetes returns the API server's version, or nil if it has not answered yet.
	Kubernetes func() *version.Version
	// Reconnected fires when a lost connection to the API server is back.
	Reconnected *concurrency.Signal
}

// shared is what most constructors of this part need.
type shared struct {
	cell.In

	Logger  *slog.Logger
	Config  wiring.Config
	Driver  wiring.Driver
	Tables  wiring.Tables
	Usage   usage.State
	Events  wiring.Events
	Phases  *phase.Tracker
	API     API
	Watched Watched
	Cluster *clusterview.View
	Kinds   devicecell.Kinds
}
