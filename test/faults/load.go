// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// manyClaims starts pods with several claims each at the same time, on a node that has a dummy device for every claim.
func manyClaims(pods, each int) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		count := pods*each + dummyCount
		if err := b.dummies(ctx, count); err != nil {
			return err
		}
		b.fault()
		var names []string
		for i := range pods {
			name := fmt.Sprintf("many-%d", i)
			if err := b.createWith(ctx, name, each); err != nil {
				return err
			}
			names = append(names, name)
		}
		limited, cancel := context.WithTimeout(ctx, 15*time.Minute)
		defer cancel()
		var err error
		for range 5 { // each attempt waits for up to waitTimeout
			if err = b.ready(limited, names...); err == nil {
				break
			}
		}
		if err != nil {
			return err
		}
		b.recovered()
		b.notes = append(b.notes, fmt.Sprintf("%d pods with %d claims each: all Running after %.0f s", pods, each,
			b.took.Seconds()))
		var deleteErr error
		for range 3 {
			if deleteErr = b.delete(ctx, 1, names...); deleteErr == nil {
				break
			}
		}
		return errors.Join(deleteErr, b.dummies(ctx, dummyCount))
	}
}

// dummies sets the number of dummy devices on the node, and waits until the agent has published them.
func (b *bench) dummies(ctx context.Context, count int) error {
	patch := fmt.Sprintf(`{"spec":{"deviceManagerConfigs":{"dummy":{"count":%d}}}}`, count)
	if _, err := b.Dynamic.Resource(nodeConfigs).Patch(ctx, b.node.Name(), "application/merge-patch+json",
		[]byte(patch), metav1.PatchOptions{}); err != nil {
		return err
	}
	return b.eventually(ctx, "dummies", func(ctx context.Context) string {
		s, err := b.reader.Read(ctx)
		if err != nil {
			return err.Error()
		}
		if n := len(s.Slices[b.node.Name()+"/fast-net"]); n != count {
			return fmt.Sprintf("%d are published, want %d", n, count)
		}
		return ""
	})
}

// createWith creates a pod with the given number of claims, each for one dummy device.
func (b *bench) createWith(ctx context.Context, name string, claims int) error {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PodSpec{
		NodeSelector:                  map[string]string{corev1.LabelHostname: b.node.Name()},
		TerminationGracePeriodSeconds: ptr.To[int64](1),
		Containers: []corev1.Container{{Name: "app", Image: lab.TestImage, ImagePullPolicy: corev1.PullIfNotPresent,
			Command: []string{"sleep", "1000000"}}},
	}}
	for i := range claims {
		claim := fmt.Sprintf("net%d", i)
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims,
			corev1.PodResourceClaim{Name: claim, ResourceClaimTemplateName: ptr.To("unnamed")})
		pod.Spec.Containers[0].Resources.Claims = append(pod.Spec.Containers[0].Resources.Claims,
			corev1.ResourceClaim{Name: claim})
	}
	_, err := b.Client.CoreV1().Pods(b.ns).Create(ctx, pod, metav1.CreateOptions{})
	return err
}

// holdConnections is a script that keeps connections to the agent's metrics port and sockets open for 90 seconds.
const holdConnections = `cat >/run/faults-idle.pl <<'END'
use IO::Socket::INET; use IO::Socket::UNIX; my @held; my $many = shift;
for my $to (@ARGV) { for (1..$many) {
  push @held, $to =~ m{^/} ? IO::Socket::UNIX->new(Peer => $to) : IO::Socket::INET->new(PeerAddr => $to);
} }
sleep 90;
END
perl /run/faults-idle.pl %[2]d %[1]s /run/cilium/*.sock /var/lib/kubelet/plugins/*/*.sock /var/lib/kubelet/plugins_registry/*.sock >/dev/null 2>&1 & sleep 3; rm /run/faults-idle.pl`

// idleConnections keeps idle connections to every port and socket of the agent open while pods start and terminate.
func idleConnections(count int) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		if _, err := b.node.Run(ctx, fmt.Sprintf(holdConnections, deploy.MetricsAddress, count)); err != nil {
			return err
		}
		b.fault()
		names, err := b.started(ctx, twoPods...)
		if err != nil {
			return err
		}
		if _, err := b.resourceUsage(ctx); err != nil {
			return fmt.Errorf("read metrics while idle connections are open: %w", err)
		}
		b.recovered()
		return b.delete(ctx, 1, names...)
	}
}

// resourceUsage is the agent's use of memory, goroutines and file descriptors.
type resourceUsage struct{ memory, goroutines, descriptors, netlink int }

func (f resourceUsage) String() string {
	return fmt.Sprintf("%d MiB of memory, %d goroutines, %d descriptors, %d netlink sockets", f.memory>>20,
		f.goroutines, f.descriptors, f.netlink)
}

var metric = regexp.MustCompile(`(?m)^(process_resident_memory_bytes|go_goroutines|process_open_fds) (\S+)$`)

// resourceUsage reads the agent's resource usage from its metrics and from /proc.
func (b *bench) resourceUsage(ctx context.Context) (resourceUsage, error) {
	state, err := b.node.Process(ctx, deploy.Agent)
	if err != nil {
		return resourceUsage{}, err
	}
	out, err := b.Metrics(ctx, b.node)
	if err != nil {
		return resourceUsage{}, err
	}
	sockets, err := b.node.Run(ctx, fmt.Sprintf("for fd in /proc/%d/fd/*; do readlink $fd; done | sort >/tmp/fds; awk 'NR > 1 {print \"socket:[\" $10 \"]\"}' /proc/net/netlink | sort | comm -12 - /tmp/fds | wc -l", state.PID))
	if err != nil {
		return resourceUsage{}, err
	}
	var f resourceUsage
	for _, m := range metric.FindAllStringSubmatch(out, -1) {
		v, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			return resourceUsage{}, err
		}
		switch m[1] {
		case "process_resident_memory_bytes":
			f.memory = int(v)
		case "go_goroutines":
			f.goroutines = int(v)
		case "process_open_fds":
			f.descriptors = int(v)
		}
	}
	f.netlink, err = strconv.Atoi(sockets)
	if err != nil {
		return resourceUsage{}, err
	}
	if f.goroutines == 0 || f.memory == 0 || f.descriptors == 0 {
		return resourceUsage{}, fmt.Errorf("the process metrics are missing from %.500q", out)
	}
	return f, nil
}

// churnPod tracks one pod of a churn.
type churnPod struct {
	of   *lane
	made time.Time
	// lifetime is how long the pod lives after it starts running. If fromCreation is set, the lifetime counts from the
	// pod's creation instead, so the pod may be deleted while it starts.
	lifetime     time.Duration
	fromCreation bool
	ran          time.Time
	deleted      bool
}

// over reports whether the pod's lifetime has expired.
func (l *churnPod) over() bool {
	since := l.ran
	if l.fromCreation {
		since = l.made
	}
	return !since.IsZero() && time.Since(since) > l.lifetime
}

// lane is one kind of device on one node. A churn runs as many pods in a lane as it has free devices.
type lane struct {
	*bench
	template string
	free     int
}

const (
	defaultChurnPods = 1200
	// minChurnPods leaves enough pods between the kills, and after them, for the checks to mean something.
	minChurnPods = 50
)

// churnMix divides the pods of a churn by claim template: one in six gets a dummy device, and the others a VF.
func churnMix(pods int) map[string]int { return map[string]int{"vf": pods - pods/6, "dummy": pods / 6} }

// churnJob creates and deletes the given number of pods with random lifetimes, and keeps every device in use. It
// deletes some pods while they start, and some by force. In the first half it kills the agent several times and the
// runtime once. In the second half the agent's resource usage must not grow.
func churnJob(pods int) job {
	run := func(ctx context.Context, b *bench, _ int) error {
		return b.churn(ctx, &churnState{ // witness pods hold one device of each kind
			benches: []*bench{b}, lanes: []*lane{{b, "vf", vfCount - 1}, {b, "dummy", dummyCount - 1}},
			left: churnMix(pods),
		})
	}
	return job{group: "load", description: "churn", fault: fmt.Sprintf("%d pods on one node", pods), rounds: 1,
		run: run}
}

// addressChurn runs a churn on two nodes with pods that get IP addresses. No address may be in two pods at once.
func addressChurn(vfs, dummies int) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		c := &churnState{benches: []*bench{b, b.peer}, left: map[string]int{netVF: vfs, netDummy: dummies}}
		for _, b := range c.benches {
			c.lanes = append(c.lanes, &lane{b, netVF, vfCount - 1}, &lane{b, netDummy, dummyCount - 1})
		}
		return b.watchedChurn(ctx, c)
	}
}

// watchedChurn runs a churn and continuously checks the IP addresses in its pods.
func (b *bench) watchedChurn(ctx context.Context, c *churnState) error {
	watch := newAddressWatch(c.benches...)
	watching, stop := context.WithCancel(ctx)
	var watchErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		for watchErr == nil && watching.Err() == nil {
			began := time.Now()
			watchErr = watch.sample(watching)
			concurrency.Sleep(watching, 2*time.Since(began)) // leave CPU time for the pods
		}
	})
	err := b.churn(ctx, c)
	stop()
	wg.Wait()
	if errors.Is(watchErr, context.Canceled) {
		watchErr = nil
	}
	b.notes = append(b.notes, fmt.Sprintf("%d samples of pod addresses, at most %d addresses at once, %d distinct addresses", watch.samples, watch.most, len(watch.spans)))
	return errors.Join(err, watchErr, watch.verdict())
}

// churn creates and deletes the pods, waits for the nodes to recover and adds its measurements to the notes.
func (b *bench) churn(ctx context.Context, c *churnState) error {
	c.pods = map[string]*churnPod{}
	c.halfway = make([]resourceUsage, len(c.benches))
	for _, count := range c.left {
		c.all += count
	}
	b.fault()
	if err := c.run(ctx); err != nil {
		return err
	}
	for _, b := range c.benches {
		if err := b.restored(ctx); err != nil {
			return err
		}
	}
	b.recovered()
	slices.Sort(c.starts)
	at := func(p int) float64 { return c.starts[min(len(c.starts)-1, len(c.starts)*p/100)].Seconds() }
	b.notes = append(b.notes, fmt.Sprintf("%d pods, %d deleted by force, agent killed %d times, containerd killed once", c.all, c.forced, c.kills),
		fmt.Sprintf("%d pods ran before they were deleted, %d with restartPolicy Never failed after a kill; pod start p50 %.1f s, p99 %.1f s",
			len(c.starts), c.failed, at(50), at(99)))
	var errs []error
	for i, churned := range c.benches {
		end, err := churned.resourceUsage(ctx)
		if err != nil {
			return err
		}
		moves, err := churned.durations(ctx)
		if err != nil {
			return err
		}
		b.notes = append(b.notes, fmt.Sprintf("%s: %s", churned.node.Name(), moves),
			fmt.Sprintf("%s: agent usage halfway: %s; at the end: %s", churned.node.Name(), c.halfway[i], end))
		errs = append(errs, end.grown(c.halfway[i]))
	}
	return errors.Join(errs...)
}

// churnState is the state of a running churn.
type churnState struct {
	benches       []*bench
	lanes         []*lane
	left          map[string]int // pods still to create, by claim template
	pods          map[string]*churnPod
	starts        []time.Duration
	halfway       []resourceUsage // one for each bench
	ended         time.Time       // when a pod last disappeared
	disturbed     time.Time       // when an agent or the runtime was last killed
	runtimeKilled bool

	all, done, forced, failed, kills int
}

const (
	maxKills = 5
	// shaped is the approximate number of pods in a churn that get a random container layout. The others have one
	// container, because a second container makes a pod about 50% slower to start.
	shaped = 150
)

func (c *churnState) run(ctx context.Context) error {
	for c.ended = time.Now(); c.done < c.all; time.Sleep(poll) {
		if err := c.fill(ctx); err != nil {
			return err
		}
		for _, b := range c.benches {
			if err := c.step(ctx, b); err != nil {
				return err
			}
		}
		if err := c.disturb(ctx); err != nil {
			return err
		}
		if time.Since(c.ended) > waitTimeout {
			return fmt.Errorf("no pod has terminated for %v; the remaining pods are %v", waitTimeout,
				slices.Sorted(maps.Keys(c.pods)))
		}
	}
	return nil
}

// fill creates a pod for each free device.
func (c *churnState) fill(ctx context.Context) error {
	for _, l := range c.lanes {
		for c.left[l.template] > 0 && l.free > 0 {
			c.left[l.template]--
			l.free--
			k := kind{template: l.template, vlan: vlans[l.rand.IntN(3)], shape: "plain", lowCPU: true}
			if l.rand.IntN(c.all) < shaped {
				k.shape = shapes[l.rand.IntN(3)]
			}
			names, err := l.createAll(ctx, k)
			if err != nil {
				return err
			}
			lifetime := time.Duration(500+l.rand.IntN(12000)) * time.Millisecond
			c.pods[l.ns+"/"+names[0]] = &churnPod{of: l, made: time.Now(), lifetime: lifetime,
				fromCreation: l.rand.IntN(3) == 0}
		}
	}
	return nil
}

// step checks the pods of a bench and deletes those whose lifetime has expired, half of them by force.
func (c *churnState) step(ctx context.Context, b *bench) error {
	list, err := b.Client.CoreV1().Pods(b.ns).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	there := map[string]corev1.Pod{}
	for _, p := range list.Items {
		there[b.ns+"/"+p.Name] = p
	}
	for name, l := range c.pods {
		if l.of.bench != b {
			continue
		}
		p, ok := there[name]
		if !ok && !l.deleted {
			return fmt.Errorf("pod %s disappeared although the test did not delete it", name)
		}
		if !ok {
			delete(c.pods, name)
			l.of.free++
			c.done++
			c.ended = time.Now()
			if c.done%100 == 0 {
				fmt.Printf("%s churn: %d of %d pods are done\n", c.ended.Format(time.TimeOnly), c.done, c.all)
			}
			continue
		}
		if p.Status.Phase == corev1.PodRunning && l.ran.IsZero() {
			l.ran = time.Now()
			c.starts = append(c.starts, time.Since(l.made))
		}
		// With restartPolicy Never, kubelet does not retry a container that failed to start while the runtime or the
		// agent was down.
		failed := p.Status.Phase == corev1.PodFailed && p.Spec.RestartPolicy == corev1.RestartPolicyNever
		if !l.deleted && failed {
			if time.Since(c.disturbed) > waitTimeout {
				return fmt.Errorf("pod %s failed although nothing was killed in the last %v", name, waitTimeout)
			}
			c.failed++
		}
		if !l.deleted && (failed || l.over()) {
			l.deleted = true
			grace := b.rand.Int64N(2)
			if grace == 0 {
				c.forced++
			}
			if err := b.deleteNow(ctx, grace, p.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// disturb kills the agents in turn, and the runtime once. The number of finished pods triggers each kill, so that a
// slow run has as many kills as a fast one.
func (c *churnState) disturb(ctx context.Context) error {
	switch {
	case c.kills < maxKills && c.done >= (c.kills+1)*c.all/(2*(maxKills+1)):
		b := c.benches[c.kills%len(c.benches)]
		c.kills++
		c.disturbed = time.Now()
		if err := b.killAgent(ctx); err != nil {
			return err
		}
		time.Sleep(time.Duration(b.rand.IntN(3000)) * time.Millisecond)
		return b.StartAgent(ctx, b.node)
	case !c.runtimeKilled && c.done >= c.all/4:
		c.runtimeKilled = true
		c.disturbed = time.Now()
		return c.benches[0].killContainerd(ctx)
	case c.halfway[0].memory == 0 && c.done >= c.all*6/10:
		for i, b := range c.benches {
			var err error
			c.halfway[i], err = b.resourceUsage(ctx)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// grown returns an error if the agent uses clearly more resources than before.
func (f resourceUsage) grown(before resourceUsage) error {
	const slack = 10 // allows for connections and requests in flight
	if f.goroutines > before.goroutines+2*slack || f.descriptors > before.descriptors+slack ||
		f.netlink > before.netlink+slack ||
		f.memory > before.memory*3/2 {
		return fmt.Errorf("the agent's resource usage grew to %s from %s", f, before)
	}
	return nil
}

var bucket = regexp.MustCompile(`(?m)^cilium_networkdriver_(move|claim_operation)_duration_seconds_bucket\{.*(?:move|operation)="(\w+)".*le="([^"]+)"\} (\d+)$`)

// durations summarizes how long attach, detach, Free and Unprepare have taken since the agent started.
func (b *bench) durations(ctx context.Context) (string, error) {
	out, err := b.Metrics(ctx, b.node)
	if err != nil {
		return "", err
	}
	return quantiles(out, "attach", "detach", "free", "unprepare")
}

// quantiles returns the p50 and p99 durations of the operations over all results, as upper bounds of histogram buckets.
func quantiles(metrics string, operations ...string) (string, error) {
	var texts []string
	for _, what := range operations {
		within := map[float64]int{}
		for _, m := range bucket.FindAllStringSubmatch(metrics, -1) {
			bound, boundErr := strconv.ParseFloat(m[3], 64)
			count, countErr := strconv.Atoi(m[4])
			if err := errors.Join(boundErr, countErr); err != nil {
				return "", err
			}
			if m[2] == what {
				within[bound] += count
			}
		}
		total := within[math.Inf(1)]
		if total == 0 {
			return "", fmt.Errorf("the metrics have no durations of %s", what)
		}
		bounds := slices.Sorted(maps.Keys(within))
		at := func(p int) float64 {
			return bounds[slices.IndexFunc(bounds, func(bound float64) bool { return within[bound]*100 >= total*p })]
		}
		texts = append(texts, fmt.Sprintf("%s p50 within %g s, p99 within %g s (%d)", what, at(50), at(99), total))
	}
	return strings.Join(texts, "; "), nil
}
