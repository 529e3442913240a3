// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package podnetworks lets pods with Multus' annotation k8s.v1.cni.cncf.io/networks run without Multus.
//
// A labeled ResourceClaimTemplate replaces each NetworkAttachmentDefinition. A pod's claim entry holds only a name, but
// the annotation also has values such as addresses. Therefore:
//
//  1. A mutating webhook, which every replica serves, derives a template from the labeled one and the pod's values. It
//     adds an entry with that template's name to the pod.
//  2. The webhook or the leader creates the template in the pod's namespace. The leader deletes unused ones.
//  3. Kubernetes creates the claim. The pod stays Pending until then, so it never starts without its networks.
//  4. The scheduler allocates the claim, or the leader does if the pod has kept its spec.nodeName.
//  5. The leader copies what the agent reports in the claim to the annotation k8s.v1.cni.cncf.io/network-status, and
//     lets the pod become Ready.
package podnetworks

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	clientscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/claimcache"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/fairqueue"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/multus/nads"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/policies"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/webhookcert"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client/relist"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

const (
	// objectName is the name of the chart's Service, Secret and MutatingWebhookConfiguration.
	objectName = "cilium-network-driver-multus"

	firstRetry, lastRetry = 100 * time.Millisecond, time.Minute
)

// Cell turns Multus annotations into claims, if its flag is set.
var Cell = cell.Module(
	"network-driver-multus",
	"Turns the Multus annotations of pods into claims",

	cell.Config(Config{
		NetworkDriverMultusNamespaces: []string{"kube-system", "openshift-multus"}, NetworkDriverNADIsolation: true,
	}),
	cell.Invoke(register),
)

// Config holds the cell's flags.
type Config struct {
	// The flag cannot be network-driver-multus-port. Kubelet sets that flag's environment variable for the webhook's
	// Service.
	NetworkDriverWebhookPort      int
	NetworkDriverMultusNamespaces []string
	NetworkDriverNADNamespaces    string
	NetworkDriverNADIsolation     bool
	NetworkDriverOmitPodnetinfo   bool
}

// Flags implements [cell.Flagger].
func (c Config) Flags(flags *pflag.FlagSet) {
	flags.Int("network-driver-webhook-port", c.NetworkDriverWebhookPort,
		"Port of the webhook that turns the Multus annotations of pods into claims; 0 disables it")
	flags.StringSlice("network-driver-multus-namespaces", c.NetworkDriverMultusNamespaces,
		"Namespaces in which a DaemonSet of Multus makes the webhook refuse annotated pods")
	flags.String("network-driver-nad-namespaces", c.NetworkDriverNADNamespaces,
		"Label selector of the namespaces whose NetworkAttachmentDefinitions stay converted; empty means none")
	flags.Bool("network-driver-nad-isolation", c.NetworkDriverNADIsolation,
		"Restrict such a definition to the pods of its namespace, unless that is the namespace default")
	flags.Bool("network-driver-omit-podnetinfo", c.NetworkDriverOmitPodnetinfo,
		"Do not give annotated pods the downward API volume /etc/podnetinfo")
}

type params struct {
	cell.In

	Config      Config
	Operator    config.Config
	Logger      *slog.Logger
	Jobs        job.Group
	RESTConfig  *rest.Config
	Health      *health.Checks
	Controllers *runner.Manager
	Policies    policies.Config `optional:"true"`
}

func register(p params) error {
	switch port := p.Config.NetworkDriverWebhookPort; {
	case port < 0 || port > 65535:
		return fmt.Errorf("--network-driver-webhook-port: %d is not a port", port)
	case port == 0 && p.Config.NetworkDriverNADNamespaces != "":
		return errors.New("--network-driver-nad-namespaces needs the webhook; set --network-driver-webhook-port")
	case port == 0 || !p.Operator.Enabled():
		return nil
	}
	o, err := newOperator(p)
	if err != nil {
		return fmt.Errorf("set up the webhook for Multus annotations: %w", err)
	}
	p.Health.AddReadiness("multus-webhook", o.ready)
	return nil
}

type operator struct {
	params
	scheme      *runtime.Scheme
	certificate *webhookcert.Renewer
	// host is the address on which the webhook listens; empty means all.
	host          string
	inputs        inputs
	templateGrace time.Duration
}

// newOperator adds the webhook to the jobs, and the controllers to the manager.
func newOperator(p params) (*operator, error) {
	clientset, err := kubernetes.NewForConfig(p.RESTConfig)
	if err != nil {
		return nil, err
	}
	o := &operator{
		params: p, scheme: runtime.NewScheme(), templateGrace: templateGrace,
		certificate: &webhookcert.Renewer{
			Logger: p.Logger, Client: clientset, Namespace: p.Operator.K8sNamespace, Name: objectName,
		},
	}
	o.Controllers.Add(runner.Component{
		// Every claim can hold a link of a parent.
		Name: "multus", Setup: o.setup, Claims: claimcache.Generated | claimcache.Shares,
		Needs: runner.Listable(p.RESTConfig, corev1.SchemeGroupVersion.WithResource("pods"),
			resourceapi.SchemeGroupVersion.WithResource("resourceclaims"),
			resourceapi.SchemeGroupVersion.WithResource("resourceclaimtemplates")),
	})
	if text := p.Config.NetworkDriverNADNamespaces; text != "" {
		settings := nads.Settings{
			Isolation: p.Config.NetworkDriverNADIsolation, Policies: p.Policies.NetworkDriverPolicies,
		}
		settings.Namespaces, err = labels.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("--network-driver-nad-namespaces: %w", err)
		}
		o.Controllers.Add(nads.Component(settings, p.RESTConfig))
	}
	p.Jobs.Add(job.OneShot("multus-annotations", panics.Guard(o.run)))
	return o, errors.Join(clientscheme.AddToScheme(o.scheme), v2alpha1.AddToScheme(o.scheme))
}

// ready keeps a replica out of the webhook's Service until it can answer.
func (o *operator) ready() error {
	if !o.inputs.filled() {
		return errors.New("the webhook's caches are not filled yet; see the operator's log")
	}
	_, err := o.certificate.GetCertificate(nil)
	return err
}

// run is the Hive job. It starts over after a failure, such as an unreachable API server at startup.
func (o *operator) run(ctx context.Context, health cell.Health) error {
	return o.Controllers.CRDs.WhileUsable(ctx, func(ctx context.Context) error {
		runner.Restart(ctx, o.Logger, health, o.runWebhook)
		return nil
	})
}

// runWebhook serves the webhook. The webhook and its cache outlive the terms of the controller manager.
func (o *operator) runWebhook(ctx context.Context, health cell.Health) error {
	objects, err := o.newWebhookCache(ctx)
	if err != nil {
		return fmt.Errorf("watch the objects that the webhook needs: %w", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(panics.Guard(func() error { return objects.Start(ctx) }))
	group.Go(panics.Guard(func() error { o.certificate.Run(ctx); return nil }))
	if objects.WaitForCacheSync(ctx) {
		o.inputs.current.Set(objects)
		defer o.inputs.current.Set(nil)
		group.Go(panics.Guard(func() error { return o.serve(ctx, objects) }))
		if err := refuseBesideMultus(ctx, objects, o.Config.NetworkDriverMultusNamespaces); err != nil {
			o.Logger.Error("Refusing pods with the annotation "+multus.NetworksAnnotation, "error", err)
		}
		health.OK("Running")
	}
	return group.Wait()
}

// newWebhookCache returns a cache of all objects that the webhook reads, so that it need not ask the API server.
func (o *operator) newWebhookCache(ctx context.Context) (cache.Cache, error) {
	objects, err := cache.New(o.RESTConfig, cache.Options{
		Scheme: o.scheme, DefaultTransform: runner.StripTenantMetadata, ReaderFailOnMissingInformer: true,
		NewInformer: relist.NewInformer, // This cache outlasts the terms of the controllers.
		ByObject: map[client.Object]cache.ByObject{
			&resourceapi.ResourceClaimTemplate{}: {Label: labels.Set{multus.AttachmentLabel: "true"}.AsSelector()},
			&appsv1.DaemonSet{}:                  {Transform: stripDaemonSet},
			&resourceapi.ResourceSlice{}:         {Transform: stripSlice},
		},
	})
	if err != nil {
		return nil, err
	}
	for _, kind := range []client.Object{
		&resourceapi.ResourceClaimTemplate{}, &resourceapi.DeviceClass{}, &v2alpha1.CiliumNetworkDriverNetwork{},
		plan.NamespaceMetadata(), &appsv1.DaemonSet{},
	} {
		if _, err := objects.GetInformer(ctx, kind); err != nil {
			return nil, err
		}
	}
	return objects, objects.IndexField(ctx, &resourceapi.ResourceSlice{}, sliceNodeField, nodeOfSlice)
}

func (o *operator) serve(ctx context.Context, objects client.Reader) error {
	unlimited := rest.CopyConfig(o.RESTConfig) // earlyTemplates has its own limit
	unlimited.QPS = -1
	unlimited.RateLimiter = nil
	writer, err := client.New(unlimited, client.Options{Scheme: o.scheme})
	if err != nil {
		return err
	}
	api, err := dynamic.NewForConfig(unlimited)
	if err != nil {
		return err
	}
	server := webhook.NewServer(webhook.Options{
		Host: o.host, Port: o.Config.NetworkDriverWebhookPort,
		TLSOpts: []func(*tls.Config){func(c *tls.Config) { c.GetCertificate = o.certificate.GetCertificate }},
	})
	handler := &admission.Webhook{Handler: mutator{
		objects: objects, parents: newParentAllocator(objects), early: newEarlyTemplates(o.Logger, writer),
		multusNamespaces: o.Config.NetworkDriverMultusNamespaces, api: api,
		omitsNetInfo: o.Config.NetworkDriverOmitPodnetinfo,
	}}
	server.Register(webhookcert.PathPrefix, o.certificate.Protect(handler)) // Logs and metrics show only the prefix.
	server.Register(guardPath, &admission.Webhook{Handler: guard{runsMultus: func(ctx context.Context) bool {
		return refuseBesideMultus(ctx, objects, o.Config.NetworkDriverMultusNamespaces) != nil
	}}})
	if err := server.Start(ctx); err != nil {
		return fmt.Errorf("--network-driver-webhook-port: %w", err)
	}
	return nil
}

// setup adds the controllers of one term.
func (o *operator) setup(ctx context.Context, mgr manager.Manager) error {
	claims := mgr.GetCache()
	mgr, err := runner.Selecting(mgr, cache.Options{
		DefaultLabelSelector: labels.Set{multus.GeneratedLabel: "true"}.AsSelector(),
		DefaultTransform:     runner.StripTenantMetadata,
		ByObject:             map[client.Object]cache.ByObject{&corev1.Pod{}: {Transform: stripPod}},
	})
	if err != nil {
		return err
	}
	if o.Config.NetworkDriverNADNamespaces != "" {
		err = addOutdatedReconciler(mgr, &o.inputs)
	}
	return errors.Join(err, addTemplateReconciler(ctx, mgr, &o.inputs, o.templateGrace),
		addStatusReconciler(mgr, claims), addAllocationReconciler(mgr, claims, &o.inputs),
		addMissedPods(mgr, o.Logger, o.Config.NetworkDriverMultusNamespaces))
}

// controllerOptions limits the back-off, so that a waiting pod starts soon after the cause of a failure is gone. The
// controllers serve namespaces in turn.
func controllerOptions() controller.Options {
	return controller.Options{
		MaxConcurrentReconciles: 4,
		RateLimiter:             workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](firstRetry, lastRetry),
		NewQueue: func(
			_ string, limiter workqueue.TypedRateLimiter[reconcile.Request],
		) workqueue.TypedRateLimitingInterface[reconcile.Request] {
			return fairqueue.New(limiter, func(r reconcile.Request) string { return r.Namespace })
		},
	}
}
