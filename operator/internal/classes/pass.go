// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package classes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/objects/blueprint"
	"github.com/cilium/networkdriver/internal/util/truncate"
)

// digestAnnotation identifies the spec that the operator sent. Comparing specs would recreate a template indefinitely
// if an admission webhook adds to it.
const digestAnnotation = "networkdriver.cilium.io/template-digest"

// Reasons of the condition ClassReady.
const (
	reasonCreated         = "Created"
	reasonPending         = "Pending"
	reasonClassBlocked    = "ClassBlocked"
	reasonTemplateBlocked = "TemplateBlocked"
)

// namedObstacles is how many namespaces the condition names.
const namedObstacles = 3

var (
	errTaken       = errors.New("it exists and is not this network's; delete it, and the operator creates its own")
	errLimitTaken  = errors.New("so this network's class does not get it; remove it there")
	errTerminating = errors.New("it is being deleted; remove its finalizers")
)

// pass makes the objects of one network match its spec. A network that does not exist has only a name.
type pass struct {
	client  client.Client
	network *network
	driver  string

	// classError and obstacles, which has an entry for each namespace, are why objects are not as they should be.
	classError error
	obstacles  map[string]error
	// hasRefusals is true if the API server has refused a template.
	hasRefusals bool
	// isStale is true if a write has shown that the cache is behind.
	isStale bool
	// lacksLimit is true if the API server has dropped the class's extended resource.
	lacksLimit bool
}

// run returns only the errors of reading the cache.
func (p *pass) run(ctx context.Context) error {
	classes, templates := &resourceapi.DeviceClassList{}, listOf(templateMetadata())
	mayJoin, err := p.namespaces(ctx)
	if err := errors.Join(err, p.client.List(ctx, classes, client.UnsafeDisableDeepCopy),
		p.client.List(ctx, templates, client.MatchingFields{nameField: p.network.Name})); err != nil {
		return err
	}
	var access *blueprint.Access
	if p.network.Spec.DeviceClass != nil {
		access = new(blueprint.AccessOf(p.network, p.driver))
	}
	p.classError, p.obstacles = p.checked(p.keepClass(ctx, access, classes.Items)), map[string]error{}
	if errors.Is(p.classError, errTaken) {
		mayJoin = nil // A template of another's class would put pods on another network.
	}
	existing := map[string]*metav1.PartialObjectMetadata{}
	for i := range templates.Items {
		existing[templates.Items[i].Namespace] = &templates.Items[i]
	}
	for _, namespace := range sets.List(sets.KeySet(existing).Union(mayJoin)) {
		var wanted *resourceapi.ResourceClaimTemplate
		if mayJoin.Has(namespace) {
			wanted = access.Template(namespace)
		}
		if err := p.checked(p.keepTemplate(ctx, existing[namespace], wanted)); err != nil {
			p.obstacles[namespace] = err
			p.hasRefusals = p.hasRefusals || !errors.Is(err, errTaken) && !errors.Is(err, errTerminating)
		}
	}
	return ctx.Err()
}

// namespaces returns those that need a template.
func (p *pass) namespaces(ctx context.Context) (sets.Set[string], error) {
	names, list := sets.New[string](), listOf(namespaceMetadata())
	selector, invalid := metav1.LabelSelectorAsSelector(p.network.Spec.NamespaceSelector.AsLabelSelector())
	if p.network.Spec.DeviceClass == nil || invalid != nil { // The condition Ready reports an invalid selector.
		return names, nil
	}
	err := p.client.List(ctx, list, client.MatchingLabelsSelector{Selector: selector})
	for _, namespace := range list.Items {
		if namespace.DeletionTimestamp == nil {
			names.Insert(namespace.Name)
		}
	}
	return names, err
}

// checked drops the errors that only mean that the cache is behind.
func (p *pass) checked(err error) error {
	if apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err) ||
		apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		p.isStale = true
		return nil
	}
	return err
}

// keepClass creates, updates or deletes the class. access is nil if the network needs none.
func (p *pass) keepClass(ctx context.Context, access *blueprint.Access, all []resourceapi.DeviceClass) error {
	name := blueprint.ClassName(p.network.Name)
	var existing *resourceapi.DeviceClass
	if i := slices.IndexFunc(all, func(c resourceapi.DeviceClass) bool { return c.Name == name }); i >= 0 {
		existing = all[i].DeepCopy()
		kept, err := p.keepOrDelete(ctx, existing, access != nil, true)
		if err != nil {
			return err
		}
		if !kept {
			existing = nil
		}
	}
	if access == nil {
		return nil
	}
	wanted := access.Class()
	limit := *wanted.Spec.ExtendedResourceName
	var rivals []string
	for i := range all {
		if all[i].Name != name && ptr.Deref(all[i].Spec.ExtendedResourceName, "") == limit {
			// The newest class gets a limit, so ours would take it from the user's.
			rivals, wanted.Spec.ExtendedResourceName = append(rivals, all[i].Name), nil
		}
	}
	var err error
	switch {
	case existing == nil:
		existing = wanted
		err = p.create(ctx, existing)
	case !equality.Semantic.DeepEqual(existing.Spec, wanted.Spec):
		existing.Spec, existing.TypeMeta = wanted.Spec, metav1.TypeMeta{}
		err = p.client.Update(ctx, existing)
	}
	if err != nil {
		return err
	}
	if len(rivals) > 0 {
		return fmt.Errorf("the class %s has the limit %s, %w", slices.Min(rivals), limit, errLimitTaken)
	}
	p.lacksLimit = existing.Spec.ExtendedResourceName == nil
	return nil
}

// keepTemplate creates, recreates or deletes a namespace's template. Either template may be nil.
// Claims are copies of their template, so running pods keep their devices.
func (p *pass) keepTemplate(
	ctx context.Context, existing *metav1.PartialObjectMetadata, wanted *resourceapi.ResourceClaimTemplate,
) error {
	digest := ""
	if wanted != nil {
		spec, err := json.Marshal(wanted.Spec)
		if err != nil {
			return err
		}
		digest = fmt.Sprintf("%.8x", sha256.Sum256(spec))
		wanted.Annotations = map[string]string{digestAnnotation: digest}
	}
	if existing != nil {
		existing.TypeMeta = templateMetadata().TypeMeta
		kept, err := p.keepOrDelete(ctx, existing, wanted != nil, existing.Annotations[digestAnnotation] == digest)
		if kept || err != nil {
			return err
		}
	}
	if wanted == nil {
		return nil
	}
	return p.create(ctx, wanted)
}

// keepOrDelete deletes an object of this network that is unwanted or unusable, or one of a previous network with its
// name. It returns an error if an object that it cannot delete has the name of a wanted one.
func (p *pass) keepOrDelete(ctx context.Context, o client.Object, isWanted, isUsable bool) (kept bool, _ error) {
	switch owner := ownerOf(o, p.network.Name); {
	case owner == "" && isWanted:
		return true, errTaken
	case o.GetDeletionTimestamp() != nil && isWanted:
		return true, errTerminating
	case owner == "", o.GetDeletionTimestamp() != nil, owner == p.network.UID && isWanted && isUsable:
		return true, nil
	}
	return false, p.client.Delete(ctx, o,
		client.Preconditions{UID: new(o.GetUID()), ResourceVersion: new(o.GetResourceVersion())})
}

func (p *pass) create(ctx context.Context, o client.Object) error {
	o.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NetworkKind,
		Name: p.network.Name, UID: p.network.UID, Controller: new(true),
	}})
	return p.client.Create(ctx, o)
}

// ownerOf returns the UID of the object's owner if that is a network with this name, and otherwise "".
func ownerOf(o client.Object, network string) types.UID {
	owner := metav1.GetControllerOfNoCopy(o)
	if owner == nil || owner.Kind != v2alpha1.NetworkKind || owner.Name != network {
		return ""
	}
	return owner.UID
}

// report is the result of a pass over the network with this UID.
type report struct {
	uid       types.UID
	condition metav1.Condition
}

func (p *pass) report() report {
	name := p.network.Name
	c := metav1.Condition{
		Type: v2alpha1.ConditionNetworkClassReady, Status: metav1.ConditionFalse, ObservedGeneration: p.network.Generation,
	}
	switch {
	case p.classError != nil:
		c.Reason, c.Message = reasonClassBlocked, fmt.Sprintf("DeviceClass %s: %v", blueprint.ClassName(name), p.classError)
	case len(p.obstacles) > 0:
		c.Reason, c.Message = reasonTemplateBlocked, p.describeObstacles()
	case p.lacksLimit:
		c.Status, c.Reason = metav1.ConditionTrue, reasonCreated
		c.Message = "Pods can use the claim template " + name + ". A limit needs the feature gate DRAExtendedResource"
	default:
		c.Status, c.Reason = metav1.ConditionTrue, reasonCreated
		c.Message = fmt.Sprintf("Pods can use the limit %s or the claim template %s", blueprint.ResourceName(name), name)
	}
	c.Message = truncate.UTF8(c.Message, 2*v2alpha1.MaxReasonLength)
	return report{p.network.UID, c}
}

func (p *pass) describeObstacles() string {
	var parts []string
	for i, namespace := range slices.Sorted(maps.Keys(p.obstacles)) {
		if i == namedObstacles {
			parts = append(parts, fmt.Sprintf("%d more namespaces have an obstacle", len(p.obstacles)-i))
			break
		}
		cause := truncate.UTF8(p.obstacles[namespace].Error(), v2alpha1.MaxReasonLength/2)
		parts = append(parts, fmt.Sprintf("ResourceClaimTemplate %s/%s: %s", namespace, p.network.Name, cause))
	}
	return strings.Join(parts, ". ")
}

func pending(n *network) metav1.Condition {
	return metav1.Condition{
		Type: v2alpha1.ConditionNetworkClassReady, Status: metav1.ConditionUnknown, Reason: reasonPending,
		ObservedGeneration: n.Generation, Message: "The operator is writing the class and the claim templates",
	}
}
