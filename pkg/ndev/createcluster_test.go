// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cilium/hive"
	hivecell "github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	clientscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/install/kubernetes"
	operatorconfig "github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/networks"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/metrics"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// site is a real API server with the nodes node1 and node2, in the racks 1 and 2.
type site struct {
	client.Client
	kubeconfig string
	restConfig *rest.Config
}

// startSite starts an API server that emulates a version of Kubernetes, or its own if version is empty.
func startSite(t *testing.T, version string) *site {
	server, err := lab.StartControlPlane(t.Context(),
		lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{testenv.KubeBin(t)}, EmulatedVersion: version})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	s := &site{kubeconfig: server.Kubeconfig()}
	s.restConfig, err = server.RESTConfig()
	require.NoError(t, err)
	s.restConfig.QPS = -1
	scheme := runtime.NewScheme()
	require.NoError(t, errors.Join(clientscheme.AddToScheme(scheme), v2alpha1.AddToScheme(scheme)))
	s.Client, err = client.New(s.restConfig, client.Options{Scheme: scheme})
	require.NoError(t, err)
	s.apply(t, string(kubernetes.CiliumNodeCRD))
	require.NoError(t, crds.Install(t.Context(), apiextensionsclient.NewForConfigOrDie(s.restConfig)))
	s.apply(t, `{apiVersion: v1, kind: Namespace, metadata: {name: default}}`,
		`{apiVersion: v1, kind: Namespace, metadata: {name: red}}`,
		`{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {name: node1, labels: {rack: "1"}}}`,
		`{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {name: node2, labels: {rack: "2"}}}`)
	return s
}

func eventually(t *testing.T, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, 2*time.Minute, 20*time.Millisecond)
}

// apply retries, because the API server serves a new CRD only after a moment.
func (s *site) apply(t *testing.T, documents ...string) {
	t.Helper()
	for _, document := range documents {
		object := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal([]byte(document), &object.Object))
		eventually(t, func(c *assert.CollectT) {
			applied := client.ApplyConfigurationFromUnstructured(object)
			require.NoError(c, s.Apply(t.Context(), applied, client.FieldOwner("user"), client.ForceOwnership))
		})
	}
}

// startOperator runs the real controllers of ClusterConfigs and networks.
func (s *site) startOperator(t *testing.T) {
	options := hive.DefaultOptions()
	options.ModulePrivateProviders = hivecell.ModulePrivateProviders{
		func(jobs job.Registry, health hivecell.Health, id hivecell.ModuleID) job.Group {
			return jobs.NewGroup(health.NewScope(string(id)))
		},
	}
	h := hive.NewWithOptions(options, job.Cell, hivecell.SimpleHealthCell, statedb.Cell, metrics.Cell, health.Cell,
		operatorconfig.Cell(operatorconfig.DefaultConfig()), networks.Cell, hivecell.Provide(func() *rest.Config { return rest.CopyConfig(s.restConfig) }))
	hive.AddConfigOverride(h, func(c *operatorconfig.Config) {
		c.EnableNetworkDriver = true
		c.NetworkDriverAgentSelector = ""
		c.K8sNamespace = "default"
	})
	log := slog.New(slog.DiscardHandler)
	require.NoError(t, h.Start(log, t.Context()))
	t.Cleanup(func() { require.NoError(t, h.Stop(log, context.Background())) })
}

// startAgents writes the status of NodeConfigs. As with a real agent, the first status of a generation still has the
// previous inventory.
func (s *site) startAgents(t *testing.T) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for concurrency.Sleep(t.Context(), 30*time.Millisecond) {
			var list v2alpha1.CiliumNetworkDriverNodeConfigList
			_ = s.List(t.Context(), &list) // The next round repeats what has failed.
			for _, n := range list.Items {
				switch {
				case n.Status.ObservedGeneration != n.Generation:
					n.Status.ObservedGeneration = n.Generation
					n.Status.DriverName = ""
					n.Status.Conditions = []metav1.Condition{condition(v2alpha1.ConditionReady, "")}
				case n.Status.DriverName == "":
					n.Status = statusOf(&n)
				default:
					continue
				}
				_ = s.Status().Update(t.Context(), &n)
			}
		}
	})
}

func condition(kind, message string) metav1.Condition {
	return metav1.Condition{
		Type: kind, Status: metav1.ConditionTrue, Reason: "Test", Message: message, LastTransitionTime: metav1.Now(),
	}
}

// statusOf models nodes with the NICs eth0, eth1 and ens1f0. Only node1 also has eth2. On eth1, Cilium drops the VLANs
// 3000 to 3009, and is guessed to drop the next ten. eth1 also has four VFs, and an RDMA device in shared mode.
func statusOf(n *v2alpha1.CiliumNetworkDriverNodeConfig) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
	has := func(name string) bool {
		nic, _, _ := strings.Cut(name, "#")
		return slices.Contains([]string{"eth0", "eth1", "ens1f0", "default"}, nic) || nic == "eth2" && n.Name == "node1"
	}
	status := v2alpha1.CiliumNetworkDriverNodeConfigStatus{ObservedGeneration: n.Generation, DriverName: n.Spec.DriverName}
	merged := wishes.Merge(n, wishes.NodeFacts{NICs: map[string]string{v2alpha1.DefaultParent: "eth0"}})
	for _, o := range merged.Outcomes {
		s := v2alpha1.WishStatus{Key: o.Wish.Key, Pool: o.Pool, Skipped: o.Skipped}
		nic := wishes.PortOf(&o.Wish).NIC
		s.HasDevices = has(nic) && o.Skipped == "" && (o.Wish.SRIOV == nil || o.Wish.SRIOV.VfCount > 0)
		if s.HasDevices {
			s.PFs = []string{strings.Replace(nic, v2alpha1.DefaultParent, "eth0", 1)}
			if port := wishes.PortOf(&o.Wish); port.IsParent() {
				s.NICs = []v2alpha1.NICStatus{{
					Manager: port.Manager, Name: s.PFs[0], MaxMTU: 1500, NodeNIC: o.Wish.IPvlan != nil && s.PFs[0] == "eth0",
				}}
			}
		}
		status.Wishes = append(status.Wishes, s)
	}
	if m := merged.Spec.DeviceManagerConfigs; m != nil && m.Macvlan != nil {
		for i, p := range m.Macvlan.Parents {
			for first, reason := range map[int32]string{3000: "VLANFiltered", 3010: "VLANMaybeFiltered"} {
				if p.IfName == "eth1" && len(m.Macvlan.Parents) == 1 {
					status.Problems = append(status.Problems, v2alpha1.Problem{
						Reason: reason, Impact: v2alpha1.ImpactNotice, Message: "the agent says " + reason,
						Manager: "macvlan", Interface: p.IfName, VLANs: []v2alpha1.VLANRange{{From: first, To: first + 9}},
					})
				}
			}
			if !has(p.IfName) {
				status.Problems = append(status.Problems, v2alpha1.Problem{
					Reason: "ConfigNotMet", Impact: v2alpha1.ImpactDegraded, Manager: "macvlan", Interface: p.IfName,
					Field:   fmt.Sprintf("macvlan.parents[%d].ifName", i),
					Message: p.IfName + " is not an interface of the node (candidates: eth0, eth1)",
				})
			}
		}
	}
	if m := merged.Spec.DeviceManagerConfigs; m != nil && m.SRIOV != nil {
		for _, pf := range slices.Concat(m.SRIOV.Ifaces, m.SRIOV.Wished) {
			found := v2alpha1.PFStatus{Name: pf.IfName, VFs: pf.VfCount, State: v2alpha1.PFConfigured}
			if pf.IfName == "eth1" && pf.VfCount > 4 && pf.Resize == "" {
				found = v2alpha1.PFStatus{Entry: wishes.PFEntry, Name: pf.IfName, VFs: 4, State: v2alpha1.PFFailed}
				status.Problems = append(status.Problems, v2alpha1.Problem{
					Reason: "ConfigNotMet", Impact: v2alpha1.ImpactNotice, Manager: "sr-iov", Interface: pf.IfName,
					Field: "wishes.vfCount", Message: "the agent says that eth1 has too few VFs",
				})
			}
			status.PFs = append(status.PFs, found)
		}
	}
	for _, pool := range merged.Spec.Pools {
		p := v2alpha1.DevicePoolStatus{Name: pool.PoolName}
		if slices.ContainsFunc(slices.Concat(pool.Filter.ParentIfNames, pool.Filter.PfNames, pool.Filter.IfNames), has) {
			p.Devices = 1
			p.Free = 1
			p.PFs = pool.Filter.ParentIfNames
			if slices.Equal(p.PFs, []string{v2alpha1.DefaultParent}) {
				p.PFs = []string{"eth0"}
			}
		}
		if slices.Contains(pool.Filter.IfNames, "eth1") && !pool.AllowSharedRDMA {
			status.Problems = append(status.Problems, v2alpha1.Problem{
				Reason: "RDMAShared", Impact: v2alpha1.ImpactNotice, Message: "the agent says RDMAShared", Pools: []string{p.Name},
			})
		}
		status.Pools = append(status.Pools, p)
	}
	for _, name := range []string{"ens1f0", "eth0", "eth1", "eth2"} {
		if has(name) {
			status.Interfaces = append(status.Interfaces, v2alpha1.HostInterface{Name: name, MTU: 1500})
		}
	}
	status.Conditions = []metav1.Condition{condition(v2alpha1.ConditionReady, "")}
	return status
}

func runNdev(ctx context.Context, kubeconfig, line string) (string, error) {
	streams, _, out, _ := genericiooptions.NewTestIOStreams()
	cmd := Command(streams)
	cmd.SetArgs(append(strings.Fields(line), "--kubeconfig", kubeconfig))
	err := cmd.ExecuteContext(ctx)
	return out.String(), err
}

// must runs a command that has to succeed.
func (s *site) must(t *testing.T, line string) string {
	t.Helper()
	out, err := runNdev(t.Context(), s.kubeconfig, line)
	require.NoError(t, err, "%s\n%s", line, out)
	return out
}

// refuses runs a command that has to fail and to leave all objects as they were.
func (s *site) refuses(t *testing.T, line, message string) string {
	t.Helper()
	before := s.snapshot(t)
	out, err := runNdev(t.Context(), s.kubeconfig, line)
	require.ErrorContains(t, err, message, "%s\n%s", line, out)
	require.Equal(t, before, s.snapshot(t), line)
	return out
}

// each visits the objects that a user or the command writes.
func (s *site) each(t *testing.T, visit func(*unstructured.Unstructured)) {
	for _, kind := range [][2]string{
		{"cilium.io/v2alpha1", v2alpha1.ClusterConfigKind}, {"cilium.io/v2alpha1", v2alpha1.NodeConfigKind},
		{"cilium.io/v2alpha1", v2alpha1.NetworkKind}, {"resource.k8s.io/v1", "DeviceClass"},
		{"resource.k8s.io/v1", "ResourceClaimTemplate"}, {"resource.k8s.io/v1", "ResourceClaim"},
	} {
		list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": kind[0], "kind": kind[1] + "List"}}
		require.NoError(t, s.List(t.Context(), list))
		for _, object := range list.Items {
			if object.GetLabels()[v2alpha1.LabelManagedBy] == "" && object.GetAnnotations()[v2alpha1.AnnotationForNetworks] == "" &&
				!isOwnedByNetwork(&object) {
				visit(&object)
			}
		}
	}
}

func isOwnedByNetwork(o metav1.Object) bool {
	owner := metav1.GetControllerOf(o)
	return owner != nil && owner.Kind == v2alpha1.NetworkKind
}

// snapshot returns the UID, labels, annotations and spec of those objects as YAML, by keys such as "NodeConfig/node1".
func (s *site) snapshot(t *testing.T) map[string]string {
	all := map[string]string{}
	s.each(t, func(o *unstructured.Unstructured) {
		annotations := map[string]string{}
		maps.Copy(annotations, o.GetAnnotations())
		delete(annotations, clusterranges.Annotation) // The operator writes it at any time.
		text, err := yaml.Marshal([]any{o.GetUID(), o.GetLabels(), annotations, o.Object["spec"]})
		require.NoError(t, err)
		key := strings.TrimPrefix(o.GetKind(), "CiliumNetworkDriver") + "/" + o.GetNamespace() + "/" + o.GetName()
		all[strings.Replace(key, "//", "/", 1)] = string(text)
	})
	return all
}

// scenario runs a subtest, and then deletes its objects.
func (s *site) scenario(t *testing.T, name string, run func(*testing.T)) {
	t.Run(name, run)
	s.each(t, func(o *unstructured.Unstructured) { require.NoError(t, s.Delete(t.Context(), o)) })
	eventually(t, func(c *assert.CollectT) {
		var generated v2alpha1.CiliumNetworkDriverNodeConfigList
		require.NoError(c, s.List(t.Context(), &generated))
		require.Empty(c, generated.Items)
		// The API server has no garbage collector.
		require.NoError(c, s.DeleteAllOf(t.Context(), &resourceapi.DeviceClass{}))
		for _, namespace := range []string{"default", "red"} {
			require.NoError(c, s.DeleteAllOf(t.Context(), &resourceapi.ResourceClaimTemplate{}, client.InNamespace(namespace)))
		}
	})
}
