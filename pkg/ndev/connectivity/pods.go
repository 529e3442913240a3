// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
)

const (
	pollInterval = 2 * time.Second
	// stuckAfter is how long the test waits for further progress before it asks why the remaining pods wait.
	stuckAfter     = 45 * time.Second
	requestTimeout = 30 * time.Second
	cleanUpTimeout = 5 * time.Minute
)

// pods manages the probe pods and claims of one test.
type pods struct {
	*cluster
	// run is the value of runLabel, and the prefix of the names.
	run   string
	image probeImage
	// retainsAddresses is true if the network keeps the addresses of deleted pods.
	retainsAddresses bool
}

func (c *cluster) newPods(ctx context.Context, network *v2alpha1.CiliumNetworkDriverNetworkSpec) (*pods, error) {
	image, err := findImage(ctx, c.kube, c.Image)
	if err != nil {
		return nil, err
	}
	return &pods{
		cluster: c, run: "ndev-probe-" + rand.String(6), image: image,
		retainsAddresses: network.AddressReuse != nil && network.AddressReuse.Mode == v2alpha1.AddressReusePodName,
	}, nil
}

func (s *pods) own() metav1.ListOptions {
	return metav1.ListOptions{LabelSelector: runLabel + "=" + s.run}
}

// test starts the pods, probes from them, and deletes them again.
func (s *pods) test(ctx context.Context, ports []*port, prober prober) (_ *Report, err error) {
	wanted := usable(ports)
	for i, p := range wanted {
		p.pod = fmt.Sprint(s.run, "-", i)
	}
	defer func() {
		if failure := s.cleanUp(context.WithoutCancel(ctx), wanted); failure != nil {
			err = errors.Join(err, fmt.Errorf("clean up: %w; run kubectl -n %s delete pods,resourceclaims -l %s",
				failure, s.Namespace, s.own().LabelSelector))
		}
	}()
	fmt.Fprintf(s.Progress, "Starting %d probe pods in namespace %s\n", len(wanted), s.Namespace)
	startBy := time.Now().Add(s.Timeout * 2 / 3) // leaves time to probe from the pods that did start
	if err := forEach(ctx, wanted, func(p *port) error { return s.create(ctx, p) }); err != nil {
		return nil, err
	}
	if err := s.awaitStart(ctx, wanted, startBy); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return nil, cause
		}
		return nil, err
	}
	groups, err := measure(ctx, prober, ports, s.Progress)
	if err != nil {
		return nil, err
	}
	return diagnose(s.Network, ports, groups), nil
}

// create is not interrupted, because a canceled request could still create its object after the clean-up.
func (s *pods) create(ctx context.Context, p *port) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	_, err := s.kube.ResourceV1().ResourceClaims(s.Namespace).Create(ctx, s.claimOf(p), metav1.CreateOptions{})
	if err == nil {
		_, err = s.kube.CoreV1().Pods(s.Namespace).Create(ctx, s.podOf(p), metav1.CreateOptions{})
	}
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("create the probe pod and its claim for %s: %w; the probes need permissions and quota in the "+
			"namespace %s, so choose another one that may join the network with -n", p, err, s.Namespace)
	}
	if err != nil {
		return fmt.Errorf("create the probe pod and its claim for %s: %w", p, err)
	}
	return nil
}

// awaitStart waits for the pods, and takes the ports of those that do not start out of the test.
func (s *pods) awaitStart(ctx context.Context, ports []*port, deadline time.Time) error {
	waiting := ports
	progressed := time.Now()
	for len(waiting) > 0 && concurrency.Sleep(ctx, pollInterval) {
		interfaces, err := s.runningInterfaces(ctx)
		if err != nil {
			return err
		}
		for _, p := range waiting {
			p.podIfName = interfaces[p.pod]
		}
		if left := filter(waiting, func(p *port) bool { return p.podIfName == "" }); len(left) < len(waiting) {
			waiting = left
			progressed = time.Now()
			fmt.Fprintf(s.Progress, "%d of %d probe pods are running\n", len(ports)-len(waiting), len(ports))
		}
		late := time.Now().After(deadline)
		if !late && time.Since(progressed) < stuckAfter {
			continue
		}
		delays, err := s.delays(ctx)
		if err != nil {
			return err
		}
		if late || !slices.ContainsFunc(waiting, func(p *port) bool { return !p.isStuck(delays[p.pod]) }) {
			for _, p := range waiting {
				p.giveUp(delays[p.pod].cause)
			}
			break
		}
	}
	return ctx.Err()
}

// runningInterfaces returns the device's interface name for each running pod.
func (s *pods) runningInterfaces(ctx context.Context) (map[string]string, error) {
	pods, err := s.kube.CoreV1().Pods(s.Namespace).List(ctx, s.own())
	if err != nil {
		return nil, fmt.Errorf("list the probe pods: %w", err)
	}
	claims, err := s.kube.ResourceV1().ResourceClaims(s.Namespace).List(ctx, s.own())
	if err != nil {
		return nil, fmt.Errorf("list the claims of the probe pods: %w", err)
	}
	running := map[string]bool{}
	interfaces := map[string]string{}
	for _, pod := range pods.Items {
		running[pod.Name] = pod.Status.Phase == corev1.PodRunning
	}
	for _, claim := range claims.Items {
		for _, d := range claim.Status.Devices {
			if running[claim.Name] && d.NetworkData != nil {
				interfaces[claim.Name] = d.NetworkData.InterfaceName
			}
		}
	}
	return interfaces, nil
}

// cleanUp deletes the pods and claims, and waits until they are gone.
func (s *pods) cleanUp(ctx context.Context, ports []*port) error {
	fmt.Fprintln(s.Progress, "Deleting the probe pods")
	ctx, cancel := context.WithTimeout(ctx, cleanUpTimeout)
	defer cancel()
	pods := s.kube.CoreV1().Pods(s.Namespace)
	claims := s.kube.ResourceV1().ResourceClaims(s.Namespace)
	failures := make(chan error, len(ports))
	err := forEach(ctx, ports, func(p *port) error {
		// The claim must be deleted even if its pod could not be.
		podErr := ignoreNotFound(pods.Delete(ctx, p.pod, metav1.DeleteOptions{}))
		claimErr := ignoreNotFound(claims.Delete(ctx, p.pod, metav1.DeleteOptions{}))
		if podErr != nil {
			failures <- podErr
		} else if claimErr != nil {
			failures <- claimErr
		}
		return nil // one failure must not leave the other pods running
	})
	close(failures)
	if first := <-failures; first != nil {
		return first
	}
	if err != nil {
		return err
	}
	return wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		if left, err := claims.List(ctx, s.own()); err != nil || len(left.Items) > 0 {
			return false, err
		}
		// A claim loses its finalizer when its pod has ended, which is before kubelet removes that pod.
		if left, err := pods.List(ctx, s.own()); err != nil || len(left.Items) > 0 {
			return false, err
		}
		return s.deleteRetainedAddresses(ctx)
	})
}

// deleteRetainedAddresses frees the addresses that addressReuse keeps for the probe pods. It returns false while a
// node has not released one of them.
func (s *pods) deleteRetainedAddresses(ctx context.Context) (done bool, _ error) {
	if !s.retainsAddresses {
		return true, nil
	}
	var addresses v2alpha1.CiliumNetworkDriverAddressList
	if err := s.custom.Get().Resource(v2alpha1.AddressResource).Do(ctx).Into(&addresses); err != nil {
		return false, fmt.Errorf("list the retained addresses: %w", err)
	}
	done = true
	for _, a := range addresses.Items {
		switch {
		case a.Spec.Namespace != s.Namespace || !strings.HasPrefix(a.Spec.Pod.Name, s.run+"-"):
		case a.Spec.State != v2alpha1.AddressReleased:
			done = false
		default:
			err := s.custom.Delete().Resource(v2alpha1.AddressResource).Name(a.Name).
				Body(metav1.NewRVDeletionPrecondition(a.ResourceVersion)).Do(ctx).Error()
			if ignoreNotFound(err) != nil {
				return false, fmt.Errorf("delete the retained address %s: %w", a.Name, err)
			}
		}
	}
	return done, nil
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
