// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cilium/hive/script"
	"github.com/cilium/hive/script/scripttest"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
)

// TestAPIScripts runs the scripts against one API server, and deletes all objects between scripts.
func TestAPIScripts(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	newEngine := func(tb testing.TB, _ []string) *script.Engine {
		if err := c.installCRDs(ctx); err != nil {
			tb.Fatal(err)
		}
		c.clear(tb)
		s := &scripted{cluster: c, tb: tb, replicas: map[string]*replica{}}
		tb.Cleanup(s.stopAll)
		cmds := script.DefaultCmds()
		maps.Copy(cmds, s.commands())
		cmds["until"] = until(cmds)
		return &script.Engine{Cmds: cmds, Conds: map[string]script.Cond{}, RetryInterval: 20 * time.Millisecond, MaxRetryInterval: 100 * time.Millisecond}
	}
	scripttest.Test(t, ctx, newEngine, nil, "testdata/*.txtar", scripttest.NoParallel)
}

// scripted implements the commands of one script.
type scripted struct {
	*cluster
	tb       testing.TB
	replicas map[string]*replica
	// newest is the creation time of the newest cluster config.
	newest time.Time
}

func (s *scripted) stopAll() {
	for name, r := range s.replicas {
		if err := r.stop(); err != nil {
			s.tb.Errorf("stop operator %s: %v", name, err)
		}
		if s.tb.Failed() {
			s.tb.Logf("log of operator %s:\n%s", name, r.log)
		}
	}
}

func (s *scripted) commands() map[string]script.Cmd {
	command := func(summary, args string, n int, run func(state *script.State, args []string) (string, error)) script.Cmd {
		return script.Command(script.CmdUsage{Summary: summary, Args: args}, func(state *script.State, args ...string) (script.WaitFunc, error) {
			if len(args) < n {
				return nil, script.ErrUsage
			}
			out, err := run(state, args)
			return func(*script.State) (string, string, error) { return out, "", err }, nil
		})
	}
	return map[string]script.Cmd{
		"operator": command("Start an operator and wait until it is ready, or stop it", "start|start-unready|stop [name] [refresh]", 1, s.operator),
		"crds": command("Install the CRDs, install an older cluster config CRD that accepts any selector, "+
			"or delete CRDs", "install|older|delete [node|nodeconfig|cluster...]", 1, s.definitions),
		"node":           command("Create a CiliumNode or set its labels", "name [key=value]...", 1, s.node),
		"apply":          command("Create or replace objects, each cluster config in a later second than those before", "file...", 1, s.apply),
		"apply-together": command("Create cluster configs in the same second", "file...", 2, s.applyTogether),
		"delete":         command("Delete objects", "node|cluster|nodeconfig name...", 2, s.delete),
		"patch":          command("Apply a JSON merge patch", "node|cluster|nodeconfig name patch", 3, s.patch),
		"clusters":       command("Print the cluster configs' status: name, ready, reason, conflict, configured/matched nodes", "", 0, s.clusters),
		"message":        command("Print a condition's message", "cluster type", 2, s.message),
		"nodeconfigs":    command("Print the node configs: name, cluster config, number of dummies", "", 0, s.nodeConfigs),
		"spec": command("Print the node spec of a cluster config or node config", "cluster|nodeconfig name",
			2, s.spec),
		"metadata":    command("Print the labels and annotations of a node config", "name", 1, s.metadata),
		"events":      command("Print object, type and reason of the events about cluster configs and node configs, each once", "", 0, s.events),
		"event-count": command("Print how many events there are with a reason", "reason", 1, s.eventCount),
		"writes":      command("Print the operator's writes since its start or reset", "[name]", 0, s.writes),
		"reads":       command("Print how often the operator has read a single node config", "[name]", 0, s.reads),
		"reset":       command("Reset the write counters", "[name]", 0, s.reset),
		"withhold":    command("Withhold the watch events of node configs from the operator", "on|off", 1, s.withhold),
		"table":       command("Print a table of the operator", "name", 1, s.table),
		"logged":      command("Print how many of the operator's log lines have all the parts", "part...", 1, s.logged),
		"ready":       command("Print why the operator is not ready", "", 0, s.ready),
	}
}

// waitTimeout is how long a script waits for an expected result.
const waitTimeout = 30 * time.Second

// until returns a command that repeats another command until it prints the expected output.
func until(cmds map[string]script.Cmd) script.Cmd {
	return script.Command(script.CmdUsage{Summary: "Run a command until it prints what is in the file", Args: "file|empty command [args...]"},
		func(state *script.State, args ...string) (script.WaitFunc, error) {
			if len(args) < 2 || cmds[args[1]] == nil {
				return nil, script.ErrUsage
			}
			want := ""
			if args[0] != "empty" {
				data, err := os.ReadFile(state.Path(args[0]))
				if err != nil {
					return nil, err
				}
				want = string(data)
			}
			for start := time.Now(); ; {
				wait, err := cmds[args[1]].Run(state, args[2:]...)
				if err != nil {
					return nil, err
				}
				got, _, err := wait(state)
				if err == nil && got == want {
					return func(*script.State) (string, string, error) { return got, "", nil }, nil
				}
				if time.Since(start) > waitTimeout || !concurrency.Sleep(state.Context(), 10*time.Millisecond) {
					return nil, fmt.Errorf("%v: error %v, printed\n%s\nwanted\n%s", args[1:], err, got, want)
				}
			}
		})
}

func name(args []string) string {
	if len(args) > 0 {
		return args[0]
	}
	return "a"
}

func (s *scripted) operator(state *script.State, args []string) (string, error) {
	who := name(args[1:])
	if args[0] == "stop" {
		r := s.replicas[who]
		delete(s.replicas, who)
		return "", r.stop()
	}
	r, err := s.startReplica(s.tb, func(c *Config) {
		if len(args) > 2 {
			c.NetworkDriverRefreshInterval, _ = time.ParseDuration(args[2])
		}
	})
	if err != nil {
		return "", err
	}
	s.replicas[who] = r
	for args[0] == "start" && !r.checks.Status().Ready {
		if !concurrency.Sleep(state.Context(), 10*time.Millisecond) {
			return "", errors.New(r.log.String())
		}
	}
	return "", nil
}

func (s *scripted) definitions(state *script.State, args []string) (string, error) {
	switch args[0] {
	case "install":
		return "", errors.Join(s.replaceDefinition(state.Context(), false), s.installCRDs(state.Context()))
	case "older":
		return "", s.replaceDefinition(state.Context(), true)
	}
	which := []schema.GroupVersionResource{nodeResource, nodeConfigResource, clusterConfigResource}
	if len(args) > 1 {
		which = nil
		for _, name := range args[1:] {
			which = append(which, resources[name])
		}
	}
	for _, resource := range which {
		err := s.crds.CustomResourceDefinitions().Delete(state.Context(), resource.GroupResource().String(), metav1.DeleteOptions{})
		if err != nil {
			return "", err
		}
		for {
			_, err := s.dynamic.Resource(resource).List(state.Context(), metav1.ListOptions{})
			if apierrors.IsNotFound(err) {
				break
			}
			if !concurrency.Sleep(state.Context(), 20*time.Millisecond) {
				return "", err
			}
		}
	}
	return "", nil
}

// replaceDefinition replaces the cluster config CRD, if it exists, and waits until the change is in effect.
func (s *scripted) replaceDefinition(ctx context.Context, older bool) error {
	definitions := s.crds.CustomResourceDefinitions()
	object, err := definitions.Get(ctx, clusterConfigResource.GroupResource().String(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, definition := range crds.Objects() {
		if definition.Name == object.Name {
			object.Spec.Versions = definition.Spec.Versions
		}
	}
	if older {
		keep := true
		object.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"].Properties["nodeSelector"] =
			apiextensionsv1.JSONSchemaProps{Type: "object", XPreserveUnknownFields: &keep}
	}
	if _, err := definitions.Update(ctx, object, metav1.UpdateOptions{}); err != nil {
		return err
	}
	for {
		_, err := s.dynamic.Resource(clusterConfigResource).Create(ctx, &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": v2alpha1.SchemeGroupVersion.String(), "kind": v2alpha1.ClusterConfigKind, "metadata": map[string]any{"name": "x"},
			"spec": map[string]any{"nodeSelector": map[string]any{"matchExpressions": []any{map[string]any{"key": "a", "operator": "?"}}}, "spec": map[string]any{}},
		}}, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if older == (err == nil) && (err == nil || apierrors.IsInvalid(err)) {
			return nil
		}
		if !concurrency.Sleep(ctx, 20*time.Millisecond) {
			return err
		}
	}
}

func (s *scripted) node(state *script.State, args []string) (string, error) {
	labels := map[string]any{}
	for _, arg := range args[1:] {
		key, value, _ := strings.Cut(arg, "=")
		labels[key] = value
	}
	return "", s.put(state.Context(), nodeResource, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": v2alpha1.CiliumNodeGroupVersion.String(), "kind": v2alpha1.CiliumNodeKind,
		"metadata": map[string]any{"name": args[0], "labels": labels}, "spec": map[string]any{},
	}})
}

// put creates or replaces an object.
func (s *scripted) put(ctx context.Context, resource schema.GroupVersionResource, object *unstructured.Unstructured) error {
	objects := s.dynamic.Resource(resource)
	existing, err := objects.Get(ctx, object.GetName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, err = objects.Create(ctx, object, metav1.CreateOptions{})
		return err
	}
	if err != nil {
		return err
	}
	object.SetResourceVersion(existing.GetResourceVersion())
	_, err = objects.Update(ctx, object, metav1.UpdateOptions{})
	return err
}

var resources = map[string]schema.GroupVersionResource{
	"node": nodeResource, "nodeconfig": nodeConfigResource, "cluster": clusterConfigResource,
	v2alpha1.ClusterConfigKind: clusterConfigResource, v2alpha1.NodeConfigKind: nodeConfigResource,
}

func read(state *script.State, file string) (*unstructured.Unstructured, error) {
	data, err := os.ReadFile(state.Path(file))
	if err != nil {
		return nil, err
	}
	object := &unstructured.Unstructured{}
	return object, yaml.Unmarshal(data, &object.Object)
}

func (s *scripted) apply(state *script.State, args []string) (string, error) {
	for _, file := range args {
		object, err := read(state, file)
		if err != nil {
			return "", err
		}
		if object.GetKind() == v2alpha1.ClusterConfigKind {
			if err := s.later(state.Context(), object); err != nil {
				return "", err
			}
		}
		if err := s.put(state.Context(), resources[object.GetKind()], object); err != nil {
			return "", err
		}
	}
	return "", nil
}

// later waits until a new cluster config would get a later timestamp than the newest one.
func (s *scripted) later(ctx context.Context, object *unstructured.Unstructured) error {
	for {
		made, err := s.dynamic.Resource(clusterConfigResource).Create(ctx, object, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if apierrors.IsAlreadyExists(err) {
			return nil
		}
		if err != nil {
			return err
		}
		if t := made.GetCreationTimestamp().Time; t.After(s.newest) {
			s.newest = t
			return nil
		}
		if !concurrency.Sleep(ctx, 20*time.Millisecond) {
			return ctx.Err()
		}
	}
}

func (s *scripted) applyTogether(state *script.State, args []string) (string, error) {
	for {
		seconds := map[time.Time]bool{}
		for _, file := range args {
			object, err := read(state, file)
			if err != nil {
				return "", err
			}
			made, err := s.dynamic.Resource(clusterConfigResource).Create(state.Context(), object, metav1.CreateOptions{})
			if err != nil {
				return "", err
			}
			seconds[made.GetCreationTimestamp().UTC()] = true
			s.newest = made.GetCreationTimestamp().Time
		}
		if len(seconds) == 1 {
			return "", nil
		}
		for _, file := range args {
			object, err := read(state, file)
			if err != nil {
				return "", err
			}
			if err := s.dynamic.Resource(clusterConfigResource).Delete(state.Context(), object.GetName(), metav1.DeleteOptions{}); err != nil {
				return "", err
			}
		}
	}
}

func (s *scripted) delete(state *script.State, args []string) (string, error) {
	for _, name := range args[1:] {
		if err := s.dynamic.Resource(resources[args[0]]).Delete(state.Context(), name, metav1.DeleteOptions{}); err != nil {
			return "", err
		}
	}
	return "", nil
}

func (s *scripted) patch(state *script.State, args []string) (string, error) {
	_, err := s.dynamic.Resource(resources[args[0]]).Patch(state.Context(), args[1], types.MergePatchType, []byte(args[2]), metav1.PatchOptions{})
	return "", err
}

func (s *scripted) reset(_ *script.State, args []string) (string, error) {
	s.replicas[name(args)].traffic.reset()
	return "", nil
}

func (s *scripted) withhold(_ *script.State, args []string) (string, error) {
	s.replicas["a"].traffic.withhold(args[0] == "on")
	return "", nil
}
