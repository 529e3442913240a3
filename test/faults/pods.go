// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/test/lab"
)

const (
	// seenDir is where each container records its interfaces as its first action.
	seenDir = "/run/faults-seen"
	// ifName is the interface name of the claimed device in every pod.
	ifName = "net0"
	// firstVLAN is the lowest VLAN in use. A pod in VLAN firstVLAN+n sends ARP requests for 192.0.2.(n+1), so a
	// captured frame shows which VLAN it belongs in.
	firstVLAN, witnessVLAN = 1001, 1004
)

// netVF and netDummy name the IPAM networks for VFs and dummy devices, and the claim templates that join them. The
// networks have only a few more addresses than devices, so addresses are reused quickly.
const (
	netVF, netDummy = "net-vf", "net-dummy"
	netVLAN         = 1005
)

var vlans = []int{firstVLAN, firstVLAN + 1, firstVLAN + 2, witnessVLAN}

// kind describes a pod to create.
type kind struct {
	template string // vf, vfio, dummy, netVF, netDummy, or a template from withKinds
	vlan     int
	shape    string
	// claim names an existing shared claim to use instead of a template.
	claim string
	// node overrides the bench's node.
	node *lab.Node
	// extraTemplate is the template for an additional claim.
	extraTemplate string
	// lowCPU makes the pod send one frame a second from a long-running process. Witness and churn pods use it, because
	// starting a process for each frame would overload the node.
	lowCPU bool
	// netAdmin gives the pod NET_ADMIN instead of making it privileged.
	netAdmin bool
}

// shapes are the container layouts of pods. "plain" has one container that lists the claim. "once" adds an init
// container and has restartPolicy Never. "sidecar" adds a sidecar. The added containers also list the claim. "unlisted"
// has one container that does not list it.
var shapes = []string{"plain", "once", "sidecar", "unlisted"}

// create creates a pod on the node.
func (b *bench) create(ctx context.Context, name string, k kind) error {
	node := b.node
	if k.node != nil {
		node = k.node
	}
	template := k.template
	work := "exec sleep 1000000"
	switch template {
	case "vf":
		template = fmt.Sprintf("vf-%d", k.vlan)
	case netMacvlan:
		k.vlan = macvlanVLAN
		k.lowCPU = true
	default:
		k.vlan = 0
	}
	if k.vlan != 0 {
		frames := "-c 1 -w 1"
		if k.lowCPU {
			frames = "-w 30"
		}
		work = fmt.Sprintf("while :; do arping -q %s -I %s 192.0.2.%d >/dev/null 2>&1; sleep 0.5; done", frames,
			ifName, k.vlan-firstVLAN+1)
	}
	// Globs and echo are shell builtins, so the container records its interfaces before it starts any process.
	look := "cd /sys/class/net && echo *"
	if template == "vfio" {
		look = "cd /dev/vfio && echo * | sed 's/[0-9][0-9]* vfio/" + ifName + "/'"
	}
	if template == netPolicy {
		look = isFiltered + " && " + look + " || echo no filtered interface"
	}
	container := func(of, then string, lists bool) corev1.Container {
		c := corev1.Container{
			Name: of, Image: lab.TestImage, ImagePullPolicy: corev1.PullIfNotPresent,
			Command:      []string{"sh", "-c", fmt.Sprintf("{ %s; } >>/seen/%s.%s; %s", look, name, of, then)},
			VolumeMounts: []corev1.VolumeMount{{Name: "seen", MountPath: "/seen"}},
			// A privileged container sees all device files of the node, which would defeat the VFIO check.
			SecurityContext: &corev1.SecurityContext{Privileged: ptr.To(template != "vfio")},
		}
		if k.netAdmin {
			c.SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN"}}}
		}
		if lists {
			c.Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
		}
		return c
	}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PodSpec{
			NodeSelector:                  map[string]string{corev1.LabelHostname: node.Name()},
			TerminationGracePeriodSeconds: ptr.To[int64](1),
			AutomountServiceAccountToken:  ptr.To(false), // the token mount costs two more processes
			ResourceClaims:                []corev1.PodResourceClaim{{Name: "net"}},
			Volumes: []corev1.Volume{{Name: "seen", VolumeSource: corev1.VolumeSource{
				HostPath: &corev1.HostPathVolumeSource{Path: seenDir},
			}}},
			Containers: []corev1.Container{container("app", work, k.shape != "unlisted")},
		},
	}
	if k.claim != "" {
		pod.Spec.ResourceClaims[0].ResourceClaimName = &k.claim
	} else {
		pod.Spec.ResourceClaims[0].ResourceClaimTemplateName = &template
	}
	if k.extraTemplate != "" {
		addClaim(pod, k.extraTemplate)
	}
	switch k.shape {
	case "once":
		pod.Spec.RestartPolicy = corev1.RestartPolicyNever
		pod.Spec.InitContainers = []corev1.Container{container("init", "true", true)}
	case "sidecar":
		side := container("side", "exec sleep 1000000", true)
		side.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways)
		pod.Spec.InitContainers = []corev1.Container{side}
	}
	_, err := b.Client.CoreV1().Pods(b.ns).Create(ctx, pod, metav1.CreateOptions{})
	return err
}

// createAll creates one pod of each kind and returns their names.
func (b *bench) createAll(ctx context.Context, kinds ...kind) ([]string, error) {
	var names []string
	for _, k := range kinds {
		b.pods++
		name := fmt.Sprintf("p%d-%s-%s", b.pods, k.template, k.shape)
		if err := b.create(ctx, name, k); err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

// running waits until the pods are running and have their devices.
func (b *bench) running(ctx context.Context, names ...string) error {
	if err := b.ready(ctx, names...); err != nil {
		return err
	}
	return b.eventually(ctx, "devices", func(ctx context.Context) string {
		for _, name := range names {
			if strings.Contains(name, "-vfio-") {
				continue // a VFIO device has no interface; readSeen checks its device file
			}
			out, err := b.inPod(ctx, name, "ip -o link show up dev "+ifName)
			if err != nil {
				return err.Error()
			}
			if !strings.Contains(out, ifName) {
				return fmt.Sprintf("pod %s has no interface %s that is up: %s", name, ifName, out)
			}
			if lacks := b.lacks(ctx, name); lacks != "" {
				return lacks
			}
		}
		return ""
	})
}

// ready waits until the pods are Ready.
func (b *bench) ready(ctx context.Context, names ...string) error {
	var first corev1.Pod
	err := b.eventually(ctx, "pods", func(ctx context.Context) string {
		list, err := b.Client.CoreV1().Pods(b.ns).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		waiting := 0
		for _, p := range list.Items {
			ready := slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
				return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
			})
			if !slices.Contains(names, p.Name) || p.Status.Phase == corev1.PodRunning && ready {
				continue
			}
			waiting++
			if waiting == 1 {
				first = p
			}
		}
		if waiting == 0 {
			return ""
		}
		return fmt.Sprintf("%d of %d are not Ready; the first is %s, in phase %s", waiting, len(names), first.Name,
			first.Status.Phase)
	})
	if err != nil { // list events only on failure: the API server scans the entire namespace for them
		return fmt.Errorf("%w: %s", err, strings.Join(b.events(ctx, first), " | "))
	}
	return nil
}

// restarted waits until the pods' containers have restarted.
func (b *bench) restarted(ctx context.Context, names ...string) error {
	return b.eventually(ctx, "containers", func(ctx context.Context) string {
		for _, name := range names {
			pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			if s := pod.Status.ContainerStatuses; len(s) == 0 || s[0].RestartCount == 0 {
				return name + " has not restarted: " + strings.Join(b.events(ctx, *pod), " | ")
			}
		}
		return ""
	})
}

// events returns the warning events of a pod.
func (b *bench) events(ctx context.Context, pod corev1.Pod) []string {
	list, err := b.Client.CoreV1().Events(b.ns).List(ctx,
		metav1.ListOptions{FieldSelector: "involvedObject.uid=" + string(pod.UID) + ",type=Warning"})
	if err != nil {
		return []string{err.Error()}
	}
	var messages []string
	for _, e := range list.Items {
		messages = append(messages, e.Reason+": "+e.Message)
	}
	return messages
}

// inPod runs a script in the network namespace of the pod's first container.
func (b *bench) inPod(ctx context.Context, name, script string) (string, error) {
	pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	if len(pod.Status.ContainerStatuses) == 0 {
		return "", fmt.Errorf("pod %s has no container", name)
	}
	id := strings.TrimPrefix(pod.Status.ContainerStatuses[0].ContainerID, "containerd://")
	out, errOut, _, err := b.node.Exec(ctx, fmt.Sprintf(
		"nsenter -t $(cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/%s/init.pid) -n sh -c '%s'", id, script))
	return strings.TrimSpace(out + errOut), err
}

// describeWitnesses returns the interface index, MAC address, MTU and restart count of each witness pod.
func (b *bench) describeWitnesses(ctx context.Context) (string, error) {
	var all []string
	for _, name := range b.witnessNames() {
		pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		out, err := b.inPod(ctx, name, "ip -j link show dev "+ifName)
		if err != nil {
			return "", err
		}
		var links []struct {
			Index   int    `json:"ifindex"`
			Address string `json:"address"`
			MTU     int    `json:"mtu"`
		}
		if err := json.Unmarshal([]byte(out), &links); err != nil || len(links) != 1 {
			return "", fmt.Errorf("pod %s: %q: %w", name, out, err)
		}
		all = append(all, fmt.Sprintf("%s: %+v, %d restarts", name, links[0],
			pod.Status.ContainerStatuses[0].RestartCount))
	}
	return strings.Join(all, "; "), nil
}

// delete deletes pods with a grace period in seconds, and waits until they are gone. A grace period of 0 forces the
// deletion.
func (b *bench) delete(ctx context.Context, grace int64, names ...string) error {
	if err := b.deleteNow(ctx, grace, names...); err != nil {
		return err
	}
	return b.gone(ctx, names...)
}

func (b *bench) deleteNow(ctx context.Context, grace int64, names ...string) error {
	for _, name := range names {
		err := b.Client.CoreV1().Pods(b.ns).Delete(ctx, name, metav1.DeleteOptions{GracePeriodSeconds: &grace})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

func (b *bench) gone(ctx context.Context, names ...string) error {
	return b.eventually(ctx, "pods", func(ctx context.Context) string {
		there := b.podNames(ctx)
		for _, name := range names {
			if slices.Contains(there, name) {
				return name + " still exists"
			}
		}
		return ""
	})
}

func (b *bench) podNames(ctx context.Context) []string {
	list, err := b.Client.CoreV1().Pods(b.ns).List(ctx, metav1.ListOptions{})
	if err != nil {
		return []string{err.Error()} // matches no pod's name
	}
	var names []string
	for _, p := range list.Items {
		names = append(names, p.Name)
	}
	return names
}

// readSeen checks and deletes the interface lists that the node's containers recorded. A container that lists its claim
// must have had the device from its first command.
func (b *bench) readSeen(ctx context.Context, n *lab.Node) error {
	out, err := n.Run(ctx, "cd "+seenDir+" && { grep -Hs . * | grep -v ^stays-; for f in *; do case $f in stays-*) ;; *) rm -f $f;; esac; done; }; true")
	if err != nil {
		return err
	}
	return b.seen.read(out)
}

// containers counts container starts. The key is the pod's shape and the container's name.
type containers map[string]starts

// starts counts how many containers of one kind started, and how many of them started without their device.
type starts struct{ All, WithoutDevice int }

// fileOf matches the name of the file that a container writes.
var fileOf = regexp.MustCompile(`^p\d+-.+-(\w+)\.(\w+)$`)

// read counts the starts in lines of the form "file:interfaces". Only a container that does not list its claim may
// start without the device.
func (c containers) read(lines string) error {
	var errs []error
	for line := range strings.Lines(lines) {
		file, links, _ := strings.Cut(strings.TrimSpace(line), ":")
		kind := "plain app"
		if m := fileOf.FindStringSubmatch(file); m != nil {
			kind = m[1] + " " + m[2]
		}
		s := c[kind]
		s.All++
		if !slices.Contains(strings.Fields(links), ifName) {
			s.WithoutDevice++
			if !strings.HasPrefix(kind, "unlisted ") {
				errs = append(errs, fmt.Errorf("container %s STARTED WITHOUT ITS DEVICE: it saw %s", file, links))
			}
		}
		c[kind] = s
	}
	return errors.Join(errs...)
}

// unusedVFs maps the MAC address of each VF that no pod uses between rounds to its interface name.
func (b *bench) unusedVFs() map[string]string {
	vfs := map[string]string{}
	for name, link := range b.before.Network.Links {
		if b.before.Drivers[link.Parent] != "" {
			vfs[link.MAC] = name
		}
	}
	return vfs
}

// strayFrames returns an error for frames that left the node in the wrong VLAN. A pod's frames must be in the pod's
// VLAN, and an unused VF must send nothing. vfs is the result of unusedVFs.
func strayFrames(frames []lab.Frame, node string, vfs map[string]string) error {
	violations := map[string]int{}
	for _, f := range frames {
		if f.Node != node || !f.FromNode {
			continue
		}
		if f.EtherType == unix.ETH_P_ARP && len(f.Payload) >= 28 && string(f.Payload[24:27]) == "\xc0\x00\x02" {
			if want := firstVLAN - 1 + int(f.Payload[27]); f.VLAN != want {
				violations[fmt.Sprintf("a frame of a pod in VLAN %d LEFT IN VLAN %d, from %s", want, f.VLAN, f.Src)]++
			}
			continue
		}
		if name, ok := vfs[f.Src.String()]; ok && f.VLAN == 0 {
			violations[fmt.Sprintf("a frame of VF %s LEFT WITHOUT A VLAN, of type %#x to %s", name, f.EtherType,
				f.Dst)]++
		}
	}
	var errs []error
	for what, n := range violations {
		errs = append(errs, fmt.Errorf("%s (%d times)", what, n))
	}
	return errors.Join(errs...)
}
