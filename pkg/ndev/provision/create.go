// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Options say how far [Cluster.Create] goes.
type Options struct {
	// DryRun makes the API server check the changes without storing them.
	DryRun bool
	// Wait limits the wait for the nodes. If it is 0, Create does not wait.
	Wait time.Duration
}

// Create creates a network, or completes one that an earlier run with the same request has created. It removes a new
// network again if that works on no node. It returns the configs and the other objects as the API server has them,
// or after a dry run as manifests.
func (c *Cluster) Create(ctx context.Context, r Request, o Options) ([]*unstructured.Unstructured, error) {
	p, err := c.plan(ctx, r, o)
	if err != nil {
		return nil, err
	}
	if err := c.checkOwners(p); err != nil {
		return nil, err
	}
	// The dry run finds missing permissions and namespaces, and what admission policies refuse.
	objects, err := c.apply(ctx, p, true)
	if err != nil {
		return nil, err
	}
	warn(c.progress, p.warnings)
	if o.DryRun {
		for _, object := range objects {
			stripForGit(object)
		}
		return objects, nil
	}
	if objects, err = c.apply(ctx, p, false); err == nil && o.Wait > 0 {
		err = c.wait(ctx, p, o.Wait)
	}
	if err != nil && ctx.Err() != nil {
		err = errors.New("the command was interrupted")
	}
	if err != nil && p.isNew {
		err = c.undo(ctx, p, err)
	}
	if err != nil {
		return nil, err
	}
	c.advise(p, objects)
	return objects, nil
}

// stripForGit removes what the API server, kubectl and this command have recorded in an object, which now belongs to
// whoever applies it.
func stripForGit(object *unstructured.Unstructured) {
	delete(object.Object, "status")
	for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"} {
		unstructured.RemoveNestedField(object.Object, "metadata", field)
	}
	unstructured.RemoveNestedField(object.Object, "spec", "metadata")
	annotations := object.GetAnnotations()
	maps.DeleteFunc(annotations, func(key, _ string) bool {
		return key == corev1.LastAppliedConfigAnnotation || strings.HasPrefix(key, path.Dir(createdAnnotation)+"/")
	})
	object.SetAnnotations(annotations)
	if len(annotations) == 0 {
		object.SetAnnotations(nil)
	}
}

func (c *Cluster) plan(ctx context.Context, r Request, o Options) (*plan, error) {
	parsed, err := r.parse()
	if err != nil {
		return nil, err
	}
	s, err := c.readState(ctx)
	if err != nil {
		return nil, err
	}
	existing := s.network(r.Name)
	if existing != nil && wasCreatedHere(existing) {
		have := existing.Annotations[settingsAnnotation]
		if allows := existing.Spec.AllowChosenMAC; ptr.Deref(r.AllowMAC, allows) != allows {
			have += fmt.Sprint(" --allow-mac=", allows)
		}
		if have != parsed.settings() {
			return nil, errOtherSettings(r.Name, have, parsed.settings())
		}
	}
	err = eachAs(ctx, c, classKind, "", func(class *resourceapi.DeviceClass) {
		if needsNoNetwork(class) {
			s.openClass = class.Name
		}
	})
	if err != nil {
		return nil, err
	}
	targets, err := parsed.targets(s)
	if err != nil {
		return nil, err
	}
	p, err := parsed.plan(s, targets)
	if err != nil {
		return nil, err
	}
	parents, known, err := c.readParents(ctx, p)
	if err == nil {
		err = p.checkOneKind(parents)
	}
	if err != nil {
		return nil, err
	}
	p.readsParents = known && o.Wait > 0 && !o.DryRun
	p.chooseNetRaw(s)
	p.warnings = append(p.warnings, c.checkLoadBalancers(ctx, s, r.Name, &p.spec)...)
	p.warnings = append(p.warnings, c.checkResets(ctx, p)...)
	return p, nil
}

// checkOwners prints the changes to configs that another program would revert, and returns an error if there are any.
func (c *Cluster) checkOwners(p *plan) error {
	var owned []string
	for _, t := range p.targets {
		parts, err := t.addition.missing(t.seen)
		if err != nil || len(parts) == 0 || t.owner() == "" {
			continue // The dry run reports the error.
		}
		patch := newConfig(t.object.GetKind(), t.object.GetName(), "")
		if g := t.addition.groupIn(t.config); g != nil {
			patch.groups = []*group{{g.NodeGroup, newLayer(nil), g.selector}}
		}
		if err := t.addition.add(patch, parts); err != nil {
			return err
		}
		object, err := patch.marshal()
		if err != nil {
			return err
		}
		text, err := yaml.Marshal(map[string]any{"spec": object.Object["spec"]})
		if err != nil {
			return err
		}
		c.report("# %s manages %s. Merge this into its source, and keep the entries that its lists have:", t.owner(), t)
		fmt.Fprintf(c.progress, "%s\n", text)
		owned = append(owned, t.String())
	}
	if len(owned) > 0 {
		return fmt.Errorf("nothing was changed; add the lines above to %s, and then run this command again",
			advice.Some(owned))
	}
	return nil
}

// apply writes what is missing. The network comes first, so that [Cluster.Delete] can follow a run that was killed.
func (c *Cluster) apply(ctx context.Context, p *plan, dryRun bool) (written []*unstructured.Unstructured, err error) {
	objects, err := p.objects()
	if err != nil {
		return nil, err
	}
	annotate(objects[0], settingsAnnotation, p.settings())
	for _, object := range objects {
		annotate(object, createdAnnotation, keyOf(object))
		if object, err = c.applyObject(ctx, object, dryRun); err != nil {
			return nil, err
		}
		written = append(written, object)
	}
	for _, t := range p.targets {
		made, err := c.applyConfig(ctx, t, dryRun)
		if err != nil {
			return nil, err
		}
		if written = append(written, made.after); !dryRun {
			p.changes = append(p.changes, made)
		}
	}
	return written, nil
}

// applyObject creates an object. In one that an earlier run has created, it updates only what depends on the pools, and
// keeps the user's other edits.
func (c *Cluster) applyObject(ctx context.Context, wanted *unstructured.Unstructured, dryRun bool,
) (written *unstructured.Unstructured, err error) {
	verb := "Created"
	err = c.modify(ctx, wanted, func(current *unstructured.Unstructured) (err error) {
		switch {
		case current == nil:
			written, err = c.write(ctx, wanted, dryRun)
			return err
		case !wasCreatedHere(current) ||
			current.GetAnnotations()[settingsAnnotation] != wanted.GetAnnotations()[settingsAnnotation]:
			return fmt.Errorf("%s exists, and this command has not created it; choose another name", describe(current))
		}
		updated := current.DeepCopy()
		for _, field := range []string{"pools", "selectors", "extendedResourceName"} {
			if value, found, _ := unstructured.NestedFieldNoCopy(wanted.Object, "spec", field); found {
				if err := unstructured.SetNestedField(updated.Object, value, "spec", field); err != nil {
					return err
				}
			}
		}
		if written, verb = current, "Kept"; equality.Semantic.DeepEqual(updated, current) {
			return nil
		}
		if written, err = c.write(ctx, updated, dryRun); err == nil && written.GetGeneration() != current.GetGeneration() {
			verb = "Updated"
		}
		return err
	})
	if err == nil && !dryRun {
		c.report("%s %s.", verb, describe(written))
	}
	return written, err
}

func (c *Cluster) applyConfig(ctx context.Context, t *target, dryRun bool) (made change, err error) {
	var verb string
	err = c.modify(ctx, t.object, func(current *unstructured.Unstructured) error {
		made.before = current
		var config *config
		switch {
		case current != nil:
			config, verb = decodeConfig(current), "Updated"
		case t.isNew():
			config, verb = newConfig(t.object.GetKind(), t.object.GetName(), t.spec.DriverName), "Created"
			config.object = t.object
		default:
			return fmt.Errorf("%s was deleted meanwhile; try again", t)
		}
		if config.isGenerated() || t.isNew() && current != nil && !sameSelector(t.object, current) {
			return fmt.Errorf("%s exists, and is not for these nodes; if it is being deleted, try again", t)
		}
		changed, err := t.addition.applyTo(config)
		if err != nil || !changed {
			made.after, verb = current, "Kept"
			return err
		}
		object, err := config.encode()
		if err == nil {
			made.after, err = c.write(ctx, object, dryRun)
		}
		return err
	})
	if err != nil || dryRun {
		return made, err
	}
	c.report("%s %s, which makes %s available to pods as the device pool %s.",
		verb, t, t.addition.port().label(), t.addition.pool)
	if t.addition.inGroup && !t.predatesGroups() {
		c.report("  Its nodeGroups limit that to the nodes with the labels %s.", t.addition.selector)
	}
	if verb == "Updated" && made.after.GetAnnotations()[corev1.LastAppliedConfigAnnotation] != "" {
		c.report("  Copy the change to its file, or the next \"kubectl apply\" removes it.")
	}
	return made, nil
}

func sameSelector(a, b *unstructured.Unstructured) bool {
	first, _, _ := unstructured.NestedFieldNoCopy(a.Object, "spec", "nodeSelector")
	second, _, _ := unstructured.NestedFieldNoCopy(b.Object, "spec", "nodeSelector")
	return equality.Semantic.DeepEqual(first, second)
}

// advise says what the user may not expect, and what to add to a pod.
func (c *Cluster) advise(p *plan, written []*unstructured.Unstructured) {
	if !p.DHCP && len(p.Subnets) == 0 {
		c.report("The network gives pods no IP address, because it has neither --dhcp nor --subnet.")
	}
	if slices.ContainsFunc(p.targets, func(t *target) bool { return t.isNew() && !t.isClusterConfig() }) {
		c.report("Run this command again after you add a node. A new ClusterConfig could conflict with your configs.")
	}
	c.adviseOnIPvlan(p)
	var drop string
	if slices.ContainsFunc(p.targets, (*target).refusesNetRaw) {
		drop = advice.DropNetRawLines
		c.report("Pods must drop the capability NET_RAW, unless you set podCapabilities: NetRaw in the pool.")
		if p.isOnNodeNIC {
			c.report("  On the node's own NIC, %s.", posesAsNode)
		}
	}
	if ranges := p.StaticRanges; len(ranges) > 0 {
		c.report("A pod chooses an address of %s with the annotation %s.", ranges[0], podaddress.AddressKey(p.Name))
	}
	where := "the namespace " + strings.Join(p.Namespaces, " or ")
	// An API server without the feature DRAExtendedResource drops the field.
	_, hasResource, _ := unstructured.NestedString(written[1].Object, "spec", "extendedResourceName")
	if hasResource && p.AllNamespaces {
		where = "any namespace"
	}
	device := "the interface " + p.Interface
	if p.DPDK {
		device = "a device for DPDK"
	}
	fmt.Fprintf(c.progress, "\nA pod in %s gets %s ", where, device)
	if hasResource {
		fmt.Fprint(c.progress, advice.LimitLines(blueprint.ResourceName(p.Name)), drop)
		return
	}
	fmt.Fprint(c.progress, advice.TemplateLines(p.Name), drop)
	if p.AllNamespaces {
		fmt.Fprintln(c.progress, "\nTo give another namespace the template, run this command again with --namespace.")
	}
}

// refusesNetRaw reports whether the target's pool refuses ordinary pods.
func (t *target) refusesNetRaw() bool {
	pool := findPool(t.seen, t.addition.pool)
	return t.addition.netRaw.isRefused() || pool != nil && t.addition.port().RefusesNetRaw(pool)
}
