// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cilium/hive/script"
	"github.com/cilium/statedb"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// clusters prints a status only if it describes the latest generation.
func (s *scripted) clusters(state *script.State, _ []string) (string, error) {
	list, err := s.dynamic.Resource(clusterConfigResource).List(state.Context(), metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	out := ""
	for _, item := range list.Items {
		config, err := typed(item)
		if err != nil {
			return "", err
		}
		if config.Status.ObservedGeneration != config.Generation {
			out += config.Name + " not observed\n"
			continue
		}
		ready := metav1.Condition{}
		conflict := metav1.Condition{}
		for _, c := range config.Status.Conditions {
			if c.ObservedGeneration != config.Generation {
				return "", fmt.Errorf("condition %s of %s describes generation %d", c.Type, config.Name,
					c.ObservedGeneration)
			}
			switch c.Type {
			case v2alpha1.ConditionReady:
				ready = c
			case v2alpha1.ConditionConflicting:
				conflict = c
			}
		}
		out += fmt.Sprintf("%s ready=%s/%s conflict=%s/%s %d/%d\n", config.Name, ready.Status, ready.Reason, conflict.Status, conflict.Reason,
			config.Status.ConfiguredNodes, config.Status.MatchedNodes)
	}
	return out, nil
}

func typed(item unstructured.Unstructured) (*v2alpha1.CiliumNetworkDriverClusterConfig, error) {
	data, err := item.MarshalJSON()
	if err != nil {
		return nil, err
	}
	config := &v2alpha1.CiliumNetworkDriverClusterConfig{}
	return config, json.Unmarshal(data, config)
}

func (s *scripted) message(state *script.State, args []string) (string, error) {
	item, err := s.dynamic.Resource(clusterConfigResource).Get(state.Context(), args[0], metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	config, err := typed(*item)
	if err != nil {
		return "", err
	}
	for _, c := range config.Status.Conditions {
		if c.Type == args[1] {
			return c.Message + "\n", nil
		}
	}
	return "", fmt.Errorf("no condition %s", args[1])
}

func (s *scripted) nodeConfigs(state *script.State, _ []string) (string, error) {
	list, err := s.dynamic.Resource(nodeConfigResource).List(state.Context(), metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	out := ""
	for _, item := range list.Items {
		owner := "-"
		if item.GetLabels()[v2alpha1.LabelManagedBy] == v2alpha1.ManagedByOperator {
			owner = item.GetAnnotations()[v2alpha1.AnnotationClusterConfig]
		}
		count, _, _ := unstructured.NestedInt64(item.Object, "spec", "deviceManagerConfigs", "dummy", "count")
		out += fmt.Sprintf("%s %s %d\n", item.GetName(), owner, count)
	}
	return out, nil
}

func (s *scripted) spec(state *script.State, args []string) (string, error) {
	item, err := s.dynamic.Resource(resources[args[0]]).Get(state.Context(), args[1], metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	path := []string{"spec"}
	if args[0] == "cluster" {
		path = append(path, "spec")
	}
	spec, _, err := unstructured.NestedMap(item.Object, path...)
	if err != nil {
		return "", err
	}
	out, err := json.MarshalIndent(spec, "", "  ")
	return string(out) + "\n", err
}

func (s *scripted) metadata(state *script.State, args []string) (string, error) {
	item, err := s.dynamic.Resource(nodeConfigResource).Get(state.Context(), args[0], metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	out := ""
	for _, m := range []map[string]string{item.GetLabels(), item.GetAnnotations()} {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			out += key + "=" + m[key] + "\n"
		}
	}
	return out + fmt.Sprintf("owners=%d finalizers=%d\n", len(item.GetOwnerReferences()), len(item.GetFinalizers())), nil
}

func (s *scripted) events(state *script.State, _ []string) (string, error) {
	list, err := s.eventsOfPresent(state.Context())
	lines := map[string]bool{}
	for _, e := range list {
		lines[fmt.Sprintf("%s %s %s\n", e.Regarding.Name, e.Type, e.Reason)] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(lines)), ""), err
}

func (s *scripted) eventCount(state *script.State, args []string) (string, error) {
	list, err := s.eventsOfPresent(state.Context())
	list = slices.DeleteFunc(list, func(e eventsv1.Event) bool { return e.Reason != args[0] })
	return fmt.Sprintln(len(list)), err
}

// eventsOfPresent returns the events of existing objects, which excludes the events of earlier scripts.
func (s *scripted) eventsOfPresent(ctx context.Context) ([]eventsv1.Event, error) {
	list, err := s.client.EventsV1().Events(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	present := map[types.UID]bool{}
	for _, resource := range []schema.GroupVersionResource{clusterConfigResource, nodeConfigResource} {
		objects, err := s.dynamic.Resource(resource).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for _, object := range objects.Items {
			present[object.GetUID()] = true
		}
	}
	return slices.DeleteFunc(list.Items, func(e eventsv1.Event) bool { return !present[e.Regarding.UID] }), nil
}

func (s *scripted) writes(_ *script.State, args []string) (string, error) {
	return s.replicas[name(args)].traffic.writes(), nil
}

func (s *scripted) reads(_ *script.State, args []string) (string, error) {
	return fmt.Sprintln(s.replicas[name(args)].traffic.count("GET", v2alpha1.NodeConfigResource)), nil
}

func (s *scripted) table(_ *script.State, args []string) (string, error) {
	db := s.replicas["a"].db
	txn := db.ReadTxn()
	out := ""
	for row := range (statedb.AnyTable{Meta: db.GetTable(txn, args[0])}).All(txn) {
		out += strings.Join(row.(statedb.TableWritable).TableRow(), "|") + "\n"
	}
	return out, nil
}

func (s *scripted) logged(_ *script.State, args []string) (string, error) {
	count := 0
	for line := range strings.Lines(s.replicas["a"].log.String()) {
		if !slices.ContainsFunc(args, func(part string) bool { return !strings.Contains(line, part) }) {
			count++
		}
	}
	return fmt.Sprintln(count), nil
}

func (s *scripted) ready(*script.State, []string) (string, error) {
	out := ""
	for _, f := range s.replicas["a"].checks.Status().Failures {
		cause, _, _ := strings.Cut(f.Reason, "; repair it")
		out += cause + "\n"
	}
	return out, nil
}
