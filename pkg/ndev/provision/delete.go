// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/pause"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/ownership"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// cleanUpWait limits the wait for finalizers, and for the operator after the deletion of a ClusterConfig.
const cleanUpWait = 15 * time.Second

// DeleteOptions are those of "kubectl delete".
type DeleteOptions struct {
	// DryRun makes the API server check the changes without storing them.
	DryRun         bool
	IgnoreNotFound bool
	// undo has the changes that a failed [Cluster.Create] has made to configs.
	undo []change
}

// Delete removes what [Cluster.Create] has added for a network, even if a user has deleted some of it. It refuses while
// pods use the network.
func (c *Cluster) Delete(ctx context.Context, name string, o DeleteOptions) error {
	if err := checkName(name); err != nil {
		return err
	}
	s, err := c.readConfigs(ctx)
	if err != nil {
		return err
	}
	objects, err := c.createdFor(ctx, name)
	if err != nil {
		return err
	}
	configs := slices.DeleteFunc(slices.Clone(s.configs), func(c *config) bool { return c.uses[name] == nil })
	var owner string
	if n := s.network(name); n != nil {
		owner = ownership.Of(n)
	}
	switch {
	case len(objects)+len(configs) > 0:
	case owner != "":
		return fmt.Errorf("%s manages the network %s and would create it again; remove its source", owner, name)
	case s.network(name) != nil:
		return fmt.Errorf("\"kubectl ndev create\" has not created the network %s; use \"kubectl delete ndnet %[1]s\"", name)
	case o.IgnoreNotFound:
		return nil
	default:
		return errNoNetwork(name)
	}
	if users, err := c.usersOf(ctx, name, s.network(name)); err != nil {
		return err
	} else if len(users) > 0 {
		return fmt.Errorf("the network %s is in use; first delete %s", name, advice.Some(users))
	}
	others, err := c.readPoolUsers(ctx, s, name)
	if err != nil {
		return err
	}
	if owner != "" {
		warn(c.progress, []string{fmt.Sprintf("%s manages the network %s and can create it again, but not a pool that "+
			"this command removes. Also remove the network from its source.", owner, name)})
	}

	var pf string
	for _, config := range configs {
		if u := config.uses[name]; u.Manager == devicekind.SRIOV {
			pf = u.NIC
		}
		if err := c.removeFrom(ctx, config, name, others, o); err != nil {
			return err
		}
	}
	for _, object := range objects {
		err := c.modify(ctx, object, func(current *unstructured.Unstructured) error {
			if current == nil || !wasCreatedHere(current) {
				return nil
			}
			return c.delete(ctx, current, o.DryRun)
		})
		if err != nil {
			return err
		}
	}
	if pf != "" {
		c.report("Any VFs of %s stay on the nodes.", pf)
	}
	return nil
}

// createdFor returns the network, the templates and the class that were created for a name, in that order. While a
// network with deviceClass exists, the operator replaces a class or a template that is deleted.
func (c *Cluster) createdFor(ctx context.Context, name string) (objects []*unstructured.Unstructured, err error) {
	for _, query := range []struct {
		kind schema.GroupVersionKind
		name string
	}{{networkKind, name}, {templateKind, name}, {classKind, blueprint.ClassName(name)}} {
		selector := fields.OneTermEqualSelector(metav1.ObjectNameField, query.name).String()
		err := c.each(ctx, query.kind, selector, func(object *unstructured.Unstructured) error {
			if wasCreatedHere(object) {
				objects = append(objects, object)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return objects, nil
}

// removeFrom removes a network's parts from a config.
func (c *Cluster) removeFrom(ctx context.Context, from *config, name string, others *poolUsers, o DeleteOptions,
) error {
	return c.modify(ctx, from.object, func(current *unstructured.Unstructured) error {
		if current == nil {
			return nil
		}
		config := decodeConfig(current)
		u := config.uses[name]
		if u == nil {
			return nil
		}
		i := slices.IndexFunc(o.undo, func(made change) bool { return made.isLatest(current) })
		if i >= 0 && others.claimOn(u, config) == "" {
			return c.restore(ctx, current, o.undo[i].before)
		}
		if owner := config.owner(); owner != "" {
			c.report("Kept %s, because %s manages it now. It has the pool %s.", config, owner, u.Pool)
			return nil
		}
		var user string
		result, err := config.remove(name, func(u *use) bool {
			found := others.of(u, config)
			user = cmp.Or(user, found)
			return found != ""
		})
		if err != nil {
			return err
		}
		if result.isUnused && config.unwritable == nil {
			return c.deleteConfig(ctx, current, o.DryRun)
		}
		object, err := config.encode()
		if err == nil {
			_, err = c.write(ctx, object, o.DryRun)
		}
		switch {
		case err != nil:
			return err
		case user != "":
			c.report("Kept the pool %s of %s, because %s uses it.", u.Pool, config, user)
		case o.DryRun:
			c.report("Would remove the network from %s.", config)
		default:
			c.report("Removed the network from %s.", config)
		}
		if kept := u.describeParts(result.kept); len(kept) > 0 {
			c.report("  It still has %s, which other settings may need. Remove what you do not need: kubectl edit %s %s",
				strings.Join(kept, ", "), config.shortKind(), current.GetName())
		}
		return nil
	})
}

func (c *Cluster) deleteConfig(ctx context.Context, object *unstructured.Unstructured, dryRun bool) error {
	if err := c.delete(ctx, object, dryRun); err != nil || dryRun || object.GetKind() != v2alpha1.ClusterConfigKind {
		return err
	}
	return c.awaitNodeConfigs(ctx, object.GetName())
}

// awaitNodeConfigs waits briefly until the operator has deleted the NodeConfigs of a deleted ClusterConfig. It would
// otherwise delete a NodeConfig that a script applies next.
func (c *Cluster) awaitNodeConfigs(ctx context.Context, clusterConfig string) error {
	for deadline := time.Now().Add(cleanUpWait); ; {
		left := 0
		err := eachAs(ctx, c, nodeConfigKind, "", func(n *nodeConfig) {
			if n.Annotations[v2alpha1.AnnotationClusterConfig] == clusterConfig {
				left++
			}
		})
		switch {
		case err != nil || left == 0:
			return err
		case time.Now().After(deadline):
			c.report("The operator has yet to delete %d NodeConfigs.", left)
			return nil
		case !pause.For(ctx, pollInterval(left)):
			return context.Cause(ctx)
		}
	}
}
