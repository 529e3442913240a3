// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package deploy installs the network driver in a lab cluster: the CRDs, RBAC, and an agent on each node. Each agent
// has a service account token that is bound to its node, as in a DaemonSet. The demo and the end-to-end tests use it.
package deploy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	authenticationv1 "k8s.io/api/authentication/v1"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/restmapper"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/cilium/networkdriver/api/crds"
	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/test/lab"
)

// Agent and Operator are the names of the daemons on a node, and of their binaries.
const (
	Agent    = "cilium-agent"
	Operator = "cilium-operator"
)

// The service accounts. Each node has a kubeconfig for each.
const (
	agentAccount    = "cilium-network-driver"
	operatorAccount = "cilium-network-driver-operator"
)

// HookPath is the gate hook's path on the nodes, as in the chart.
const HookPath = "/opt/cilium-network-driver/networkdriver-hook"

// AgentUser is the agents' user name in the API server.
const AgentUser = "system:serviceaccount:" + namespace + ":" + agentAccount

// MetricsAddress is where the agent's metrics are.
const MetricsAddress = "127.0.0.1:9962"

const (
	dbg       = "cilium-dbg"
	namespace = "kube-system"
	// tokenSeconds is the lifetime of an agent's token, which is longer than any demo.
	tokenSeconds  = 7 * 24 * 3600
	ciliumNodeCRD = "ciliumnodes.cilium.io"
)

// Cluster is a lab cluster in which the driver can be installed.
type Cluster struct {
	*lab.Lab
	Client  kubernetes.Interface
	Dynamic dynamic.Interface

	extensions *apiextensionsclient.ApiextensionsV1Client
	mapper     *restmapper.DeferredDiscoveryRESTMapper
}

// neededManifests are what agent and operator need in a cluster, besides the driver's CRDs.
var neededManifests = [][]byte{manifests.CiliumNodeCRD, manifests.RBAC, manifests.OperatorRBAC}

// Connect returns a lab's cluster, in which there is no driver yet.
func Connect(l *lab.Lab) (*Cluster, error) {
	config, err := l.RESTConfig()
	if err != nil {
		return nil, err
	}
	c := &Cluster{Lab: l}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	c.Client = client
	c.Dynamic, err = dynamic.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	c.extensions, err = apiextensionsclient.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	c.mapper = restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(client.Discovery()))
	return c, nil
}

// Install copies the binaries that make build wrote to a directory to the lab's nodes, and installs the cluster's
// objects. It starts no agent.
func (c *Cluster) Install(ctx context.Context, programs string) error {
	for _, name := range []string{Agent, Operator, dbg} {
		if err := c.InstallProgram(ctx, filepath.Join(programs, name), name); err != nil {
			return err
		}
	}
	if err := crds.Install(ctx, c.extensions); err != nil {
		return err
	}
	for _, manifest := range neededManifests {
		if err := c.Apply(ctx, manifest); err != nil {
			return fmt.Errorf("install what agent and operator need: %w", err)
		}
	}
	for _, n := range c.Nodes() {
		if err := n.CopyFile(ctx, filepath.Join(programs, filepath.Base(HookPath)), HookPath); err != nil {
			return fmt.Errorf("gate hook of %s: %w", n.Name(), err)
		}
		for _, account := range []string{agentAccount, operatorAccount} {
			if err := c.writeKubeconfig(ctx, n, account); err != nil {
				return fmt.Errorf("kubeconfig of %s on %s: %w", account, n.Name(), err)
			}
		}
	}
	return nil
}

// Uninstall stops all agents, removes the gate hook from the nodes, and deletes the objects that Install created.
func (c *Cluster) Uninstall(ctx context.Context) error {
	for _, n := range c.Nodes() {
		if state, err := n.Process(ctx, Agent); err == nil && state.Running {
			if _, err := n.Stop(ctx, Agent); err != nil {
				return fmt.Errorf("stop the agent on %s: %w", n.Name(), err)
			}
		}
		if _, err := n.Run(ctx, "rm -rf "+filepath.Dir(HookPath)); err != nil {
			return fmt.Errorf("gate hook of %s: %w", n.Name(), err)
		}
	}
	for _, manifest := range neededManifests {
		if err := c.Delete(ctx, manifest); err != nil {
			return fmt.Errorf("delete what agent and operator need: %w", err)
		}
	}
	return c.DeleteCRDs(ctx)
}

// DeleteCRDs deletes the driver's CRDs and their objects, and waits until they are gone.
func (c *Cluster) DeleteCRDs(ctx context.Context) error {
	names := []string{ciliumNodeCRD}
	for _, crd := range crds.Objects() {
		names = append(names, crd.Name)
	}
	for _, name := range names {
		definitions := c.extensions.CustomResourceDefinitions()
		err := wait.PollUntilContextCancel(ctx, 200*time.Millisecond, true, func(ctx context.Context) (bool, error) {
			err := definitions.Delete(ctx, name, metav1.DeleteOptions{})
			if apierrors.IsNotFound(err) {
				return true, nil
			}
			return false, err
		})
		if err != nil {
			return fmt.Errorf("delete CRD %s: %w", name, err)
		}
	}
	c.mapper.Reset()
	return nil
}

// Program returns the path on the nodes of a program that [Cluster.InstallProgram] installed.
func Program(name string) string { return "/opt/lab/" + name }

// InstallProgram copies a frequently started program to the disk of each node. From the shared directory, each start
// would load the program into different pages, and the emulator would translate its code again, which takes ten times
// as long.
func (c *Cluster) InstallProgram(ctx context.Context, from, name string) error {
	if err := c.ShareProgram(from, name); err != nil {
		return fmt.Errorf("%w: make build makes it", err)
	}
	to := Program(name)
	return c.onAllNodes(ctx, fmt.Sprintf("mkdir -p %s && cp %s %s.new && mv %[3]s.new %[3]s && sync", filepath.Dir(to), filepath.Join(lab.ShareDir, name), to))
}

// onAllNodes runs a script on all nodes at the same time.
func (c *Cluster) onAllNodes(ctx context.Context, script string) error {
	var group errgroup.Group
	for _, n := range c.Nodes() {
		group.Go(func() error {
			_, err := n.Run(ctx, script)
			return err
		})
	}
	return group.Wait()
}

// ShareProgram copies a program into the directory that all nodes share. It replaces the file instead of overwriting
// it, because a node may be running it.
func (c *Cluster) ShareProgram(from, name string) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	to := filepath.Join(c.ShareDir(), name)
	if err := os.WriteFile(to+".new", data, 0o755); err != nil {
		return err
	}
	return os.Rename(to+".new", to)
}

func kubeconfigPath(account string) string { return "/etc/kubernetes/" + account + ".kubeconfig" }

// writeKubeconfig writes a kubeconfig with the service account identity that a pod on the node would have.
func (c *Cluster) writeKubeconfig(ctx context.Context, n *lab.Node, account string) error {
	node, err := c.Client.CoreV1().Nodes().Get(ctx, n.Name(), metav1.GetOptions{})
	if err != nil {
		return err
	}
	seconds := int64(tokenSeconds)
	token, err := c.Client.CoreV1().ServiceAccounts(namespace).CreateToken(ctx, account, &authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{
			ExpirationSeconds: &seconds,
			BoundObjectRef:    &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return fmt.Errorf("create a token: %w", err)
	}
	admin, err := n.ReadFile(ctx, lab.AdminKubeconfig)
	if err != nil {
		return err
	}
	kubeconfig, err := clientcmd.Load(admin)
	if err != nil {
		return err
	}
	for name := range kubeconfig.AuthInfos {
		kubeconfig.AuthInfos[name] = &clientcmdapi.AuthInfo{Token: token.Status.Token}
	}
	data, err := clientcmd.Write(*kubeconfig)
	if err != nil {
		return err
	}
	return n.WriteFile(ctx, kubeconfigPath(account), data, 0o600)
}

// StartAgent starts the agent on a node, with these flags in addition to the required ones.
func (c *Cluster) StartAgent(ctx context.Context, n *lab.Node, flags ...string) error {
	return n.Start(ctx, Agent, AgentCommand(n, flags...)...)
}

// AgentCommand returns the agent's command line on a node, with these flags in addition to the required ones.
func AgentCommand(n *lab.Node, flags ...string) []string {
	return append([]string{
		Program(Agent), "--enable-network-driver", "--node-name=" + n.Name(),
		"--k8s-kubeconfig-path=" + kubeconfigPath(agentAccount), "--prometheus-serve-addr=" + MetricsAddress,
		"--network-driver-names-in-metrics",
		"--gate-hook-path=" + HookPath,
	}, flags...)
}

// RestartAgent starts the agent on a node after stopping one that runs there.
func (c *Cluster) RestartAgent(ctx context.Context, n *lab.Node, flags ...string) error {
	if state, err := n.Process(ctx, Agent); err == nil && state.Running {
		if _, err := n.Stop(ctx, Agent); err != nil {
			return fmt.Errorf("stop the agent on %s: %w", n.Name(), err)
		}
	}
	return c.StartAgent(ctx, n, flags...)
}

// StartOperator starts the operator on a node, with these flags too. As in a pod, it does not share its socket directory with the agent.
func (c *Cluster) StartOperator(ctx context.Context, n *lab.Node, flags ...string) error {
	return n.Start(ctx, Operator, "unshare", "--mount", "sh", "-c", fmt.Sprintf(
		"mkdir -p /run/cilium && mount -t tmpfs operator /run/cilium && exec %s --enable-network-driver --k8s-kubeconfig-path=%s %s",
		Program(Operator), kubeconfigPath(operatorAccount), strings.Join(flags, " ")))
}

// StopOperator stops the operator on a node.
func (c *Cluster) StopOperator(ctx context.Context, n *lab.Node) error {
	if _, err := n.Stop(ctx, Operator); err != nil {
		return fmt.Errorf("stop the operator on %s: %w", n.Name(), err)
	}
	return nil
}

// Dbg runs cilium-dbg on a node and returns what it prints.
func (c *Cluster) Dbg(ctx context.Context, n *lab.Node, args ...string) (string, error) {
	return n.Run(ctx, Program(dbg)+" "+strings.Join(args, " "))
}

// AgentSocket returns the path on the node of the socket of an agent that runs as a pod.
func AgentSocket(pod types.UID) string {
	return fmt.Sprintf("/var/lib/kubelet/pods/%s/volumes/kubernetes.io~empty-dir/run/%s", pod, filepath.Base(debugapi.DefaultSocketPath))
}

// DumpTable returns the rows of a StateDB table of the agent whose socket is at a path of the node.
func DumpTable(ctx context.Context, n *lab.Node, socket, table string) (json.RawMessage, error) {
	body, err := n.GetSocket(ctx, socket, "/dump/"+table)
	if err != nil {
		return nil, err
	}
	var tables map[string]json.RawMessage
	if err := json.Unmarshal(body, &tables); err != nil {
		return nil, fmt.Errorf("table %s of %s: %w", table, n.Name(), err)
	}
	return tables[table], nil
}

// Metrics returns the metrics of a node's agent.
func (c *Cluster) Metrics(ctx context.Context, n *lab.Node) (string, error) {
	return MetricsAt(ctx, n, MetricsAddress)
}

// MetricsAt returns the metrics at an address of the node.
func MetricsAt(ctx context.Context, n *lab.Node, address string) (string, error) {
	return n.Run(ctx, fmt.Sprintf(`bash -c 'exec 3<>/dev/tcp/%s && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3'`,
		strings.ReplaceAll(address, ":", "/")))
}

// Apply applies YAML documents. Objects of a namespaced kind without a namespace go to the default one.
func (c *Cluster) Apply(ctx context.Context, yaml []byte) error {
	return c.each(ctx, yaml, func(objects dynamic.ResourceInterface, object *unstructured.Unstructured) error {
		_, err := objects.Apply(ctx, object.GetName(), object, metav1.ApplyOptions{FieldManager: "lab", Force: true})
		return err
	})
}

// Delete deletes the objects in YAML documents. It ignores objects that do not exist.
func (c *Cluster) Delete(ctx context.Context, yaml []byte) error {
	return c.each(ctx, yaml, func(objects dynamic.ResourceInterface, object *unstructured.Unstructured) error {
		err := objects.Delete(ctx, object.GetName(), metav1.DeleteOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		return err
	})
}

// mappingOf finds the resource of a kind. It retries, because discovery lags behind an established CRD.
func (c *Cluster) mappingOf(ctx context.Context, kind schema.GroupVersionKind) (mapping *meta.RESTMapping, err error) {
	_ = wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, 30*time.Second, true, func(context.Context) (done bool, _ error) {
		mapping, err = c.mapper.RESTMapping(kind.GroupKind(), kind.Version)
		if meta.IsNoMatchError(err) {
			c.mapper.Reset()
			return false, nil
		}
		return true, nil
	})
	return mapping, err
}

func (c *Cluster) each(ctx context.Context, yaml []byte, do func(dynamic.ResourceInterface, *unstructured.Unstructured) error) error {
	decoder := utilyaml.NewYAMLOrJSONDecoder(bytes.NewReader(yaml), 4096)
	for {
		object := &unstructured.Unstructured{}
		if err := decoder.Decode(object); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("decode manifest: %w", err)
		}
		if len(object.Object) == 0 {
			continue
		}
		kind := object.GroupVersionKind()
		mapping, err := c.mappingOf(ctx, kind)
		if err != nil {
			return fmt.Errorf("%s %s: %w", kind.Kind, object.GetName(), err)
		}
		var objects dynamic.ResourceInterface = c.Dynamic.Resource(mapping.Resource)
		if mapping.Scope.Name() == meta.RESTScopeNameNamespace {
			ns := object.GetNamespace()
			if ns == "" {
				ns = metav1.NamespaceDefault
			}
			objects = c.Dynamic.Resource(mapping.Resource).Namespace(ns)
		}
		if err := do(objects, object); err != nil {
			return fmt.Errorf("%s %s: %w", kind.Kind, object.GetName(), err)
		}
	}
}
