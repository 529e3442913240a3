// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/multus/plan"
	"github.com/cilium/networkdriver/pkg/ndev/dryrun"
	"github.com/cilium/networkdriver/test/docs"
)

const repository = "../.."

// recipe is what one pod asks for, with the classes and the pools that serve it.
type recipe struct {
	name    string
	claims  []resourceapi.DeviceClaim
	limits  corev1.ResourceList
	classes scheduling.Classes
	pools   []pool
}

// objects are the objects of one page, example or conversion.
type objects struct {
	file      string
	pools     []pool
	classes   scheduling.Classes
	templates []*resourceapi.ResourceClaimTemplate
	pods      []*corev1.Pod
	// all has the kinds that the webhook reads.
	all []runtime.Object
}

func decode[T any](tb testing.TB, content map[string]any) *T {
	object := new(T)
	require.NoError(tb, runtime.DefaultUnstructuredConverter.FromUnstructured(content, object))
	return object
}

func (o *objects) add(tb testing.TB, content map[string]any) {
	addPools := func(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) {
		for _, config := range spec.Pools {
			o.pools = append(o.pools, poolOf(config, spec))
		}
	}
	switch content["kind"] {
	case v2alpha1.ClusterConfigKind:
		addPools(&decode[v2alpha1.CiliumNetworkDriverClusterConfig](tb, content).Spec.Spec)
	case v2alpha1.NodeConfigKind:
		addPools(&decode[v2alpha1.CiliumNetworkDriverNodeConfig](tb, content).Spec)
	case v2alpha1.NetworkKind:
		network := decode[v2alpha1.CiliumNetworkDriverNetwork](tb, content)
		if wish := network.Spec.Wish(); wish != nil {
			spec := &v2alpha1.CiliumNetworkDriverNodeConfigSpec{Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{wishes.Pool(wish)}}
			spec.Pools[0].Attributes = map[string]v2alpha1.PoolAttribute{wish.Attribute: wishes.Marked}
			addPools(spec)
		}
		o.all = append(o.all, network)
		if network.Spec.DeviceClass != nil {
			access := blueprint.AccessOf(network, driver)
			o.classes = append(o.classes, access.Class())
			o.templates = append(o.templates, blueprint.WithDefaults(access.Template("default")))
		}
	case "DeviceClass":
		class := decode[resourceapi.DeviceClass](tb, content)
		o.classes = append(o.classes, class)
		o.all = append(o.all, class)
	case "ResourceClaimTemplate":
		template := decode[resourceapi.ResourceClaimTemplate](tb, content)
		o.templates = append(o.templates, template)
		o.all = append(o.all, template)
	case "ResourceClaim":
		claim := decode[resourceapi.ResourceClaim](tb, content)
		template := &resourceapi.ResourceClaimTemplate{}
		template.Name = claim.Name
		template.Spec.Spec = claim.Spec
		o.templates = append(o.templates, template)
	case "Pod":
		o.pods = append(o.pods, decode[corev1.Pod](tb, content))
	}
}

// documented returns the objects of each page of the manual and of each example.
func documented(tb testing.TB) (files []*objects) {
	texts := map[string]string{}
	blocks, err := docs.Blocks(repository)
	require.NoError(tb, err)
	for _, b := range blocks {
		switch {
		case b.Lang != docs.YAML:
		case b.Mark == "" || b.Mark == docs.Apply:
			texts[filepath.Base(b.File)] += "\n---\n" + b.Text
		case strings.HasPrefix(b.Text, "requests:"):
			texts[filepath.Base(b.File)] += fmt.Sprintf("\n---\nkind: ResourceClaim\nmetadata: {name: line%d}\nspec:\n devices:\n  %s",
				b.Line, strings.ReplaceAll(b.Text, "\n", "\n  "))
		}
	}
	examples, err := filepath.Glob(repository + "/examples/*.yaml")
	require.NoError(tb, err)
	for _, file := range examples {
		text, err := os.ReadFile(file)
		require.NoError(tb, err)
		texts[filepath.Base(file)] = string(text)
	}
	for _, file := range slices.Sorted(maps.Keys(texts)) {
		files = append(files, objectsOf(tb, file, texts[file])...)
	}
	return files
}

// objectsOf returns the objects of a file. An object that replaces an earlier one starts another set, because a cluster
// never has both.
func objectsOf(tb testing.TB, file, text string) []*objects {
	all := []*objects{{file: file}}
	seen := sets.New[string]()
	for document := range strings.SplitSeq(text, "\n---\n") {
		var object unstructured.Unstructured
		require.NoError(tb, utilyaml.Unmarshal([]byte(document), &object.Object), file)
		if object.Object == nil {
			continue
		}
		key := path.Join(object.GetKind(), object.GetNamespace(), object.GetName())
		if seen.Has(key) {
			all = append(all, &objects{file: fmt.Sprintf("%s-%d", file, len(all)+1)})
			seen.Clear()
		}
		seen.Insert(key)
		all[len(all)-1].add(tb, object.Object)
	}
	return all
}

// recipes returns each template, and each pod with limits or several claims. A file can use the classes, pools and
// templates of all others.
func (o *objects) recipes(others []*objects) (all []recipe) {
	known := *o
	known.pools = append(slices.Clip(o.pools), largePool("sriov-pool"))
	for _, other := range others {
		known.pools = slices.Concat(known.pools, other.pools)
		known.classes = slices.Concat(known.classes, other.classes)
		known.templates = slices.Concat(known.templates, other.templates)
	}
	for _, t := range o.templates {
		all = append(all, known.complete(recipe{name: t.Name, claims: []resourceapi.DeviceClaim{t.Spec.Spec.Devices}}))
	}
	for _, pod := range o.pods {
		r := recipe{name: "pod-" + pod.Name, limits: corev1.ResourceList{}}
		for _, entry := range pod.Spec.ResourceClaims {
			name := ptr.Deref(cmp.Or(entry.ResourceClaimTemplateName, entry.ResourceClaimName), "")
			if i := slices.IndexFunc(known.templates, func(t *resourceapi.ResourceClaimTemplate) bool { return t.Name == name }); i >= 0 {
				r.claims = append(r.claims, known.templates[i].Spec.Spec.Devices)
			}
		}
		for _, container := range pod.Spec.Containers {
			for name, count := range container.Resources.Limits {
				if known.classes.ForResource(string(name)) != nil {
					r.limits[name] = count
				}
			}
		}
		if len(r.limits) > 0 || len(r.claims) > 1 {
			all = append(all, known.complete(r))
		}
	}
	return all
}

// complete adds the classes and the pools. For a class that kubectl ndev create would write, it assumes many VFs.
func (o *objects) complete(r recipe) recipe {
	r.name = o.file + "/" + r.name
	r.classes = o.classes
	var needed scheduling.Classes
	for _, claim := range r.allClaims() {
		for _, name := range classesOf(claim) {
			class, err := o.classes.Get(name)
			switch {
			case name == gpuDriver, name == cpuDriver:
				class = &resourceapi.DeviceClass{Spec: resourceapi.DeviceClassSpec{Selectors: []resourceapi.DeviceSelector{
					{CEL: &resourceapi.CELDeviceSelector{Expression: fmt.Sprintf("device.driver == %q", name)}},
				}}}
				class.Name = name
			case err != nil:
				class = blueprint.DeviceClass(name, driver, []string{"sriov-pool"})
			}
			if _, err := needed.Get(name); err != nil {
				needed = append(needed, class)
			}
		}
	}
	r.classes = needed
	candidates := slices.Clone(o.pools)
	for _, class := range needed {
		for _, s := range class.Spec.Selectors {
			for _, word := range quoted.FindAllStringSubmatch(s.CEL.Expression, -1) {
				if !slices.ContainsFunc(candidates, func(p pool) bool { return p.isSelectedBy(class) }) {
					candidates = append(candidates, largePool(word[1]))
				}
			}
		}
	}
	for _, p := range candidates {
		isKnown := slices.ContainsFunc(r.pools, func(other pool) bool { return other.PoolName == p.PoolName })
		if !isKnown && slices.ContainsFunc(needed, p.isSelectedBy) {
			r.pools = append(r.pools, p)
		}
	}
	return r
}

// quoted matches the strings in a selector that can be names of pools.
var quoted = regexp.MustCompile(`["']([a-z0-9-]+)["']`)

// largePool stands for a pool that a file uses without configuring it.
func largePool(name string) pool {
	return poolOf(v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: name}, &v2alpha1.CiliumNetworkDriverNodeConfigSpec{})
}

func classesOf(claim *resourceapi.ResourceClaim) (names []string) {
	for _, request := range claim.Spec.Devices.Requests {
		if request.Exactly != nil {
			names = append(names, request.Exactly.DeviceClassName)
		}
		for _, alternative := range request.FirstAvailable {
			names = append(names, alternative.DeviceClassName)
		}
	}
	return names
}

// converted returns the recipes that the converter and the webhook produce for pods with many VFs.
func converted(tb testing.TB) (all []recipe) {
	for _, c := range []struct {
		name, networks string
		limits, vfs    int
	}{
		{"two-networks", "n0,n1", 0, manyVFs}, {"three-networks", "n0,n1,n2", 0, manyVFs},
		{"four-networks-of-a-pf", "n0,n0,n0,n0", 0, manyVFs}, {"three-networks-of-eight", "n0,n1,n2", 0, 8},
		{"eight-networks", "n0,n1,n2,n3,n4,n5,n6,n7", 0, 8}, {"four-limits", "", 4, manyVFs},
	} {
		var limits []string
		input := ""
		for i := range gpus {
			input += fmt.Sprintf(`
{apiVersion: sriovnetwork.openshift.io/v1, kind: SriovNetworkNodePolicy, metadata: {name: p%[1]d},
 spec: {resourceName: r%[1]d, numVfs: %[2]d, nicSelector: {pfNames: [eth%[1]d]}}}
---
{apiVersion: sriovnetwork.openshift.io/v1, kind: SriovNetwork, metadata: {name: n%[1]d},
 spec: {resourceName: r%[1]d, networkNamespace: default}}
---`, i, c.vfs)
			limits = append(limits, fmt.Sprintf(`example.com/r%d: "1"`, i))
		}
		input += fmt.Sprintf(`
{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default, annotations: {k8s.v1.cni.cncf.io/networks: "%s"}},
 spec: {containers: [{name: app, resources: {limits: {%s}}}]}}`, c.name, c.networks, strings.Join(limits[:c.limits], ","))
		parsed, err := manifest.Read([]string{"-"}, strings.NewReader(input))
		require.NoError(tb, err)
		result, err := convert.Convert(parsed, convert.Options{DriverName: driver, ResourcePrefix: "example.com"})
		require.NoError(tb, err)
		o := &objects{file: "converter"}
		for _, object := range result.Objects {
			o.add(tb, object.Object)
		}
		pod := decode[corev1.Pod](tb, parsed[len(parsed)-1].Content)
		selections, err := multus.Selections(pod, pod.Namespace)
		require.NoError(tb, err)
		planned, err := plan.Claims(tb.Context(), dryrun.New(o.all), selections, pod.Namespace)
		require.NoError(tb, err)
		r := recipe{name: c.name, limits: pod.Spec.Containers[0].Resources.Limits}
		for _, claim := range planned.Claims {
			r.claims = append(r.claims, claim.Template.Spec.Spec.Devices)
		}
		all = append(all, o.complete(r))
	}
	return all
}

// ours returns all recipes of the manual, the examples, the converter and the webhook.
func ours(tb testing.TB) []recipe {
	all := converted(tb)
	files := documented(tb)
	// A file that names rails without configuring them means those of the manual.
	slices.SortStableFunc(files, func(a, b *objects) int { return cmp.Compare(len(b.pools), len(a.pools)) })
	for _, o := range files {
		all = append(all, o.recipes(files)...)
	}
	slices.SortFunc(all, func(a, b recipe) int { return cmp.Compare(a.name, b.name) })
	return all
}

// onRails returns a pod with one claim, or one limit, for each of the pools.
func onRails(name string, all []pool, byLimit bool) recipe {
	r := recipe{name: name, pools: all, limits: corev1.ResourceList{}}
	for _, p := range all {
		class := blueprint.DeviceClass(blueprint.ClassName(p.PoolName), driver, []string{p.PoolName})
		class.Spec.ExtendedResourceName = new(driver + "/" + p.PoolName)
		r.classes = append(r.classes, class)
		if byLimit {
			r.limits[corev1.ResourceName(*class.Spec.ExtendedResourceName)] = resource.MustParse("1")
		} else {
			r.claims = append(r.claims, resourceapi.DeviceClaim{Requests: blueprint.OneDevice(class.Name)})
		}
	}
	return r
}
