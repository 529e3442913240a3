// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package definitions

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/internal/manifest"
	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/internal/multus/convert"
	"github.com/cilium/networkdriver/internal/util/truncate"
)

const (
	reasonConverted = "Converted"
	reasonChanged   = "ConvertedWithChanges"
	reasonFailed    = "NotConverted"
	// maxEventLen is the API's limit for the message of an event.
	maxEventLen = 1024
)

type reconciler struct {
	Settings
	// cache shows whether there is work. Changes are based on api, because the cache may lack the previous change.
	cache, nodeConfigs, api client.Reader
	writer                  client.Writer
	events                  events.EventRecorder
}

// source is a NAD of a selected namespace, with the classes that it may use.
type source struct {
	nad     *unstructured.Unstructured
	classes []resourceapi.DeviceClass
}

// Reconcile implements [reconcile.Reconciler]. The request names a NAD.
func (r *reconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	key := request.NamespacedName
	s, err := r.read(ctx, key)
	if err != nil {
		return reconcile.Result{}, err
	}
	if s == nil {
		return reconcile.Result{}, r.remove(ctx, key)
	}
	if err = r.apply(ctx, key, s); err != nil && !apierrors.IsConflict(err) {
		r.report(s, corev1.EventTypeWarning, reasonFailed, "This version has no effect: "+err.Error())
	}
	return reconcile.Result{}, err
}

func (r *reconciler) report(s *source, eventType, reason, message string) {
	// The recorder merges events that differ only in their message, so the action identifies the message.
	r.events.Eventf(s.nad, nil, eventType, reason, "Convert-"+digest(message), "%s", truncate.UTF8(message, maxEventLen))
}

// read returns nil if the NAD does not exist or does not count.
func (r *reconciler) read(ctx context.Context, key client.ObjectKey) (*source, error) {
	nad, namespace, classes := newNAD(), newNamespace(), &resourceapi.DeviceClassList{}
	err := cmp.Or(r.cache.Get(ctx, key, nad), r.cache.Get(ctx, client.ObjectKey{Name: key.Namespace}, namespace))
	if err != nil || !r.Namespaces.Matches(labels.Set(namespace.Labels)) {
		return nil, client.IgnoreNotFound(err)
	}
	if err := r.cache.List(ctx, classes); err != nil {
		return nil, err
	}
	slices.SortFunc(classes.Items, func(a, b resourceapi.DeviceClass) int { return cmp.Compare(a.Name, b.Name) })
	return &source{nad, slices.DeleteFunc(classes.Items, func(c resourceapi.DeviceClass) bool {
		allowed := multus.SplitList(c.Annotations[multus.ClassNamespacesAnnotation])
		return !slices.Contains(allowed, key.Namespace) && !slices.Contains(allowed, "*")
	})}, nil
}

func (r *reconciler) convert(s *source) (*convert.Definition, error) {
	return convert.NewDefinition(s.object(), s.classes, convert.Options{NamespaceIsolation: r.Isolation})
}

func (s *source) object() manifest.Object { return manifest.Object{Content: s.nad.Object} }

// mayKeep reports whether the classes of a template are still published for the NAD.
func (s *source) mayKeep(template *resourceapi.ResourceClaimTemplate) bool {
	for _, request := range template.Spec.Spec.Devices.Requests {
		if request.Exactly == nil || !slices.ContainsFunc(s.classes, func(c resourceapi.DeviceClass) bool {
			return c.Name == request.Exactly.DeviceClassName
		}) {
			return false
		}
	}
	return len(s.classes) > 0
}

// apply brings the NAD's objects up to date. After a failure, pods go on using the previous version.
func (r *reconciler) apply(ctx context.Context, key client.ObjectKey, s *source) error {
	cached, err := readState(ctx, r.cache, key)
	if err != nil {
		return err
	}
	if t := cached.template; t != nil && !isLive(t) &&
		t.Annotations[multus.DigestAnnotation] == convert.Digest(s.object()) {
		return nil
	}
	d, err := r.convert(s)
	if err != nil {
		if cached.template == nil || !s.mayKeep(cached.template) {
			err = errors.Join(err, r.remove(ctx, key))
		}
		return err
	}
	if cached.isCurrent(d) {
		return nil
	}
	now, err := readState(ctx, r.api, key)
	if err != nil || now.isCurrent(d) {
		return err
	}
	if err := r.write(ctx, now, d); err != nil {
		return err
	}
	r.report(s, corev1.EventTypeNormal, reasonConverted,
		fmt.Sprintf("New pods get generation %d", s.nad.GetGeneration()))
	if len(d.Notes) > 0 {
		r.report(s, corev1.EventTypeWarning, reasonChanged, strings.Join(d.Notes, "\n"))
	}
	return nil
}

// write orders its steps so that a template never names a missing network, and a retry completes what has failed.
func (r *reconciler) write(ctx context.Context, now *state, d *convert.Definition) (err error) {
	if now.template != nil && now.template.Annotations[multus.DigestAnnotation] == "" {
		return errors.New("a ResourceClaimTemplate with its name is managed by someone else; " +
			"delete that template, or apply the output of kubectl ndev convert again")
	}
	if err := now.checkPolicy(d.Network); err != nil {
		return err
	}
	var chosen *network
	name := ""
	if d.Network != nil {
		if chosen, err = r.chooseNetwork(ctx, now, d.Network); err != nil {
			return err
		}
		name = chosen.Name
	}
	template := liveTemplate(d, name)
	// A template's spec is immutable, so the old one has to go first. Admission precedes the check of the name.
	err = r.writer.Create(ctx, template.DeepCopy(), client.DryRunAll)
	if apierrors.IsInvalid(err) || now.template == nil && err != nil {
		return err
	}
	if chosen != nil {
		if err := r.writeNetwork(ctx, chosen, append(othersOf(chosen, now.key), now.key)); err != nil {
			return err
		}
	}
	if err := r.deleteTemplate(ctx, now); err != nil {
		return err
	}
	if err := r.writer.Create(ctx, template); err != nil {
		return fmt.Errorf("create its ResourceClaimTemplate: %w", err)
	}
	return r.leaveNetworks(ctx, now, func(n *network) bool { return n.Name != name })
}

// remove deletes what the operator has written for a NAD. Running pods keep their devices.
func (r *reconciler) remove(ctx context.Context, key client.ObjectKey) error {
	if cached, err := readState(ctx, r.cache, key); err != nil || !cached.hasLiveObjects() {
		return err
	}
	now, err := readState(ctx, r.api, key)
	if err != nil || !now.hasLiveObjects() {
		return err
	}
	if err := r.deleteTemplate(ctx, now); err != nil {
		return err
	}
	return r.leaveNetworks(ctx, now, func(n *network) bool { return isLive(n) })
}

func (r *reconciler) deleteTemplate(ctx context.Context, now *state) error {
	if now.template == nil {
		return nil
	}
	return client.IgnoreNotFound(r.writer.Delete(ctx, now.template, client.Preconditions{UID: &now.template.UID}))
}

// liveTemplate returns a template whose digest covers the whole result of the conversion.
func liveTemplate(d *convert.Definition, network string) *resourceapi.ResourceClaimTemplate {
	template := d.Template(network)
	metav1.SetMetaDataLabel(&template.ObjectMeta, multus.LiveLabel, "true")
	encoded, _ := json.Marshal([]any{template, d.Network}) // Marshaling cannot fail for API types.
	metav1.SetMetaDataAnnotation(&template.ObjectMeta, multus.DigestAnnotation, digest(string(encoded)))
	return template
}

func digest(text string) string {
	hash := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", hash[:8])
}
