// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package apitest runs the operator's components against a real API server, for tests.
package apitest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"
	clientscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// Cluster is an API server without controllers, and the administrator's client for it.
type Cluster struct {
	client.Client
	RESTConfig *rest.Config
	server     *lab.ControlPlane
}

// Start starts a cluster that has the driver's CRDs and stops with the test.
func Start(t testing.TB) *Cluster {
	t.Helper()
	options := lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{testenv.KubeBin(t)}}
	server, err := lab.StartControlPlane(t.Context(), options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	c := &Cluster{server: server}
	c.RESTConfig, err = server.RESTConfig()
	require.NoError(t, err)
	require.NoError(t, crds.Install(t.Context(), apiextensionsclient.NewForConfigOrDie(c.RESTConfig)))
	scheme := runtime.NewScheme()
	require.NoError(t, errors.Join(clientscheme.AddToScheme(scheme), v2alpha1.AddToScheme(scheme)))
	c.Client, err = client.New(c.RESTConfig, client.Options{Scheme: scheme})
	require.NoError(t, err)
	return c
}

// AsOperator returns a client configuration with the identity of the operator's service account.
func (c *Cluster) AsOperator(t testing.TB) *rest.Config {
	t.Helper()
	restConfig, err := c.server.UserRESTConfig("system:serviceaccount:kube-system:cilium-network-driver-operator")
	require.NoError(t, err)
	return restConfig
}

// Kubeconfig returns the path of the administrator's kubeconfig.
func (c *Cluster) Kubeconfig() string { return c.server.Kubeconfig() }

// OperatorConfig returns the flags of an operator that is enabled and becomes the leader quickly.
func OperatorConfig() config.Config {
	return config.Config{
		EnableNetworkDriver: true, K8sNamespace: "kube-system", NetworkDriverWriteQPS: 50, NetworkDriverWriteBurst: 100,
		LeaderElectionLeaseDuration: 15 * time.Second, LeaderElectionRenewDeadline: 10 * time.Second,
		LeaderElectionRetryPeriod: 200 * time.Millisecond,
	}
}

// Apply applies the objects of a YAML manifest.
func (c *Cluster) Apply(t testing.TB, manifest []byte) {
	t.Helper()
	for decoder := yaml.NewYAMLToJSONDecoder(bytes.NewReader(manifest)); ; {
		object := &unstructured.Unstructured{}
		err := decoder.Decode(&object.Object)
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)
		if len(object.Object) > 0 {
			applied := client.ApplyConfigurationFromUnstructured(object)
			require.NoError(t, c.Client.Apply(t.Context(), applied, client.FieldOwner("test")), object.GetName())
		}
	}
}

// RequireEvent waits until the object has an event with the given reason and a message that contains the given text.
func (c *Cluster) RequireEvent(t *testing.T, object client.Object, reason, text string) {
	t.Helper()
	filter := client.MatchingFields{"involvedObject.uid": string(object.GetUID()), "reason": reason}
	Eventually(t, func(collect *assert.CollectT) {
		events := &corev1.EventList{}
		require.NoError(collect, c.List(t.Context(), events, filter))
		var messages []string
		for _, event := range events.Items {
			messages = append(messages, event.Message)
		}
		require.Contains(collect, strings.Join(messages, "\n"), text)
	})
}

// Eventually waits until all assertions of check hold.
func Eventually(t *testing.T, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, time.Minute, 100*time.Millisecond)
}

// RunControllers runs the controllers that register adds to a manager, until stop is called or the test ends.
func RunControllers(t *testing.T, c config.Config, restConfig *rest.Config, register func(*runner.Manager)) (stop func()) {
	t.Helper()
	return RunJobs(t, func(jobs job.Group) {
		register(runner.NewManager(c.ManagerSettings(), slog.New(slog.DiscardHandler), jobs, restConfig))
	})
}

// RunJobs runs the jobs that register adds, until stop is called or the test ends.
func RunJobs(t *testing.T, register func(job.Group)) (stop func()) {
	t.Helper()
	h := hive.New(job.Cell, cell.SimpleHealthCell, cell.Invoke(func(jobs job.Registry, health cell.Health) {
		register(jobs.NewGroup(health))
	}))
	log := slog.New(slog.DiscardHandler)
	require.NoError(t, h.Start(log, t.Context()))
	stop = sync.OnceFunc(func() { require.NoError(t, h.Stop(log, context.Background())) })
	t.Cleanup(stop)
	return stop
}
