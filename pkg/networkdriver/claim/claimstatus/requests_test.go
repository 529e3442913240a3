// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	apiclient "github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// testRequests takes one pod from Prepare to Unprepare, and compares the agent's requests in the audit log. The pod
// starts and stops slowly, beside another pod of its namespace, so that every background step gets its chance.
func (s *apiServer) testRequests(t *testing.T) {
	const (
		get, patch, update = "get resourceclaims", "patch resourceclaims", "update resourceclaims"
		list               = "list " + v2alpha1.NetworkResource
		create, remove     = "create " + v2alpha1.AddressResource, "delete " + v2alpha1.AddressResource
	)
	s.speakProtobuf()
	s.createNetwork("dual", "192.0.2.0/24", "2001:db8::/64")
	cases := map[string]struct {
		parameters string
		generated  bool
		want       []string
	}{
		"generated":             {`{"vlan":5}`, true, []string{get, list, patch, patch}},
		"named":                 {`{"vlan":5}`, false, []string{get, list, patch, patch, update}},
		"generated-with-spaces": {`{"vlan": 5}`, true, []string{get, list, update, update}},
		"named-with-spaces":     {`{"vlan": 5}`, false, []string{get, list, update, update, update}},
		"two-addresses": {
			`{"network":"dual"}`, true, []string{get, list, create, create, patch, patch, remove, remove},
		},
	}
	var running sync.WaitGroup // unlike t.Parallel, not limited by the number of CPUs
	defer running.Wait()
	for name, tt := range cases {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				s := &apiServer{t: t, plane: s.plane, client: s.client}
				claim := newClaim(name, with("net", "a"), fromClaim(tt.parameters))
				if pod := claim.Status.ReservedFor[0]; tt.generated {
					claim.OwnerReferences = []metav1.OwnerReference{
						{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)},
					}
				}
				s.runPod(s.create(claim))
				require.Equal(t, tt.want, s.audited(name))
				if !tt.generated {
					require.Empty(t, s.get(name).Status.Devices)
				}
			})
		})
	}
}

// runPod runs the life of the claim's pod on a new node, whose user agent is the claim's name.
func (s *apiServer) runPod(claim *resourceapi.ResourceClaim) {
	t := s.t
	log := slog.New(slog.DiscardHandler)
	config := s.protobufConfig()
	config.UserAgent = claim.Name
	clientset := s.clientFor(config)
	cache := NewCache()
	claims := cache.Client(clientset.ResourceV1())
	objects, err := ipam.NewClient(config, clientset.CoreV1())
	require.NoError(t, err)

	node := claimtest.NewNode(t, "a")
	writer := newWriter(t, WriterParams{
		Logger: log, DB: node.DB, Allocations: node.Allocations, Client: claims, Cache: cache,
		DriverName: testDriver, NodeName: testNode, BootID: testBoot,
	})
	allocator := ipam.NewBackgroundAllocator(fakenode.Complete(ipam.Params{
		Logger: log, Objects: objects, Node: claim.Name, Held: node.Rows,
		Metrics: ipam.NewMetrics(),
	}))
	node.Dependencies.StatusWriter = writer
	node.Dependencies.Addresses = allocator
	exec, checker := node.NewComponents(log)
	checker.Networks = ipam.NewResolver(objects, func() labels.Set { return nil }, l2segment.NewTable().Between)
	podName := claim.Status.ReservedFor[0].Name
	manager := allocation.New(allocation.Params{
		Logger: log, Executor: exec, Admission: checker, Claims: claims, Status: writer,
		Sandboxes: node.Host, SandboxesOf: node.Host.SandboxesOf, Events: node.Host,
		Restorer: allocation.NewRestorer(claimtest.Complete(node, allocation.RestorerParams{
			Executor: exec, Journal: node.EmptyJournal(),
		})),
		Metrics: allocation.NewMetrics(),
		MayUse:  func(s types.Sandbox, _ string) bool { return s.PodName == podName },
	})
	manager.Enable(allocation.StepRelease, allocation.StepReassign, allocation.StepReleaseOrphan, allocation.StepForget)
	ctx, stop := context.WithCancel(t.Context())
	var jobs sync.WaitGroup
	defer jobs.Wait()
	defer stop()
	for _, run := range []func(context.Context) error{writer.Run, allocator.Run, manager.Run} {
		jobs.Go(func() { _ = run(ctx) })
	}
	require.Eventually(t, func() bool { return len(s.auditLog(claim.Name)) == startRequests }, waitFor, 100*tick)

	const slowly = 1200 * time.Millisecond // longer than the first delay of StepReassign
	node.Host.StartSandbox("bystander", "other")
	claim, err = claims.GetClaim(ctx, claim.Namespace, claim.Name) // as kubelet's plugin library does
	require.NoError(t, err)
	_, err = manager.Prepare(ctx, claim)
	require.NoError(t, err)
	time.Sleep(slowly)
	sandbox := node.Host.StartSandbox(podName, "own")
	require.NoError(t, exec.AttachFor(ctx, sandbox, executor.Caller{}))
	require.Eventually(t, func() bool {
		return s.get(claim.Name).Status.Devices[0].Conditions[0].Reason == "Attached"
	}, waitFor, 100*tick)

	node.Host.StopSandbox(sandbox.ID)
	require.NoError(t, exec.Detach(ctx, sandbox))
	time.Sleep(slowly)
	require.NoError(t, manager.Unprepare(ctx, claim.UID))
	manager.Unprepared([]kubetypes.UID{claim.UID})
	time.Sleep(detachedTime)
}

// startRequests are the allocator's lists of the addresses of which its node has the first or the second user.
const startRequests = 2

// audited returns the requests of the user agent, without those at its start.
func (s *apiServer) audited(userAgent string) []string { return s.auditLog(userAgent)[startRequests:] }

// auditLog returns the verb and resource of each request of the user agent.
func (s *apiServer) auditLog(userAgent string) (requests []string) {
	log, err := os.ReadFile(s.plane.AuditLog())
	require.NoError(s.t, err)
	for line := range bytes.Lines(log) {
		var event struct {
			UserAgent, Verb string
			ObjectRef       struct{ Resource string }
		}
		if bytes.Contains(line, []byte(userAgent)) && json.Unmarshal(line, &event) == nil && event.UserAgent == userAgent {
			requests = append(requests, event.Verb+" "+event.ObjectRef.Resource)
		}
	}
	return requests
}

func (s *apiServer) protobufConfig() *rest.Config {
	config, err := s.plane.RESTConfig()
	require.NoError(s.t, err)
	config.ContentType = runtime.ContentTypeProtobuf
	return config
}

// createNetwork installs the CRDs and creates a network that the operator has checked.
func (s *apiServer) createNetwork(name string, subnets ...string) {
	ctx := s.t.Context()
	config, err := s.plane.RESTConfig()
	require.NoError(s.t, err)
	installer, err := apiextensionsclient.NewForConfig(config)
	require.NoError(s.t, err)
	require.NoError(s.t, crds.Install(ctx, installer))
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	network.APIVersion = v2alpha1.SchemeGroupVersion.String()
	network.Kind = v2alpha1.NetworkKind
	network.Name = name
	network.Spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	for _, cidr := range subnets {
		network.Spec.Subnets = append(network.Spec.Subnets, v2alpha1.NetworkSubnet{CIDR: cidr})
	}
	custom, _, err := apiclient.NewCustom(config)
	require.NoError(s.t, err)
	require.NoError(s.t, custom.Post().Resource(v2alpha1.NetworkResource).Body(network).Do(ctx).Error())
	require.NoError(s.t, custom.Patch(kubetypes.MergePatchType).Resource(v2alpha1.NetworkResource).Name(name).
		SubResource("status").Body([]byte(`{"status": {"observedGeneration": 1}}`)).Do(ctx).Error())
	// The API server makes clients repeat their first list until its cache of a new resource is ready.
	for _, resource := range []string{v2alpha1.NetworkResource, v2alpha1.AddressResource} {
		require.NoError(s.t, custom.Get().Resource(resource).Param("fieldSelector", "metadata.name="+name).Do(ctx).Error())
	}
}

// A write from a stale cached claim does not erase what another driver has written since.
func (s *apiServer) testStaleCache(t *testing.T) {
	s.speakProtobuf()
	claim := newClaim("stale", with("net", "a"), with("gpu", "g"), fromClaim(`{"vlan": 5}`, "net"))
	claim.Status.Allocation.Devices.Results[1].Driver = otherDriver
	claim = s.create(claim)
	cache := NewCache()
	writer := newWriter(t, WriterParams{
		Client: cache.Client(s.client.ResourceV1()), Cache: cache, DriverName: testDriver, NodeName: testNode,
	})
	writer.Preparing(claim)

	changed := claim.DeepCopy()
	gpu := claim.Status.Allocation.Devices.Results[1]
	changed.Status.Devices = []resourceapi.AllocatedDeviceStatus{{Driver: otherDriver, Pool: gpu.Pool, Device: gpu.Device}}
	_, err := s.client.ResourceV1().ResourceClaims("default").UpdateStatus(t.Context(), changed, metav1.UpdateOptions{})
	require.NoError(t, err)

	require.NoError(t, writer.Apply(t.Context(), claiminfo.Ref(claim), []*tables.DRAAllocation{claimtest.PreparedRow("a")}))
	ours, others := entriesOf(s.get("stale"))
	require.Len(t, ours, 1)
	require.Len(t, others, 1)
}
