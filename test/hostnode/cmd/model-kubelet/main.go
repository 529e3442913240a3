// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command model-kubelet is kubelet and the container runtime of a lab node that consists of namespaces. It runs
// [hostnode.Kubelet] with real CNI plugins, images and processes. The node's mounts must be shared, so that the
// agent's container sees the network namespaces of later pods.
//
// Capabilities, users, cgroups and read-only mounts are not modelled: everything runs as root, with the node's /dev.
// A volume keeps its first content. There is no kubectl exec, logs or port-forward.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	goruntime "runtime"
	"strings"
	"time"

	"github.com/containerd/nri/pkg/adaptation"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/hostnode"
)

const (
	kubeletDir = "/var/lib/kubelet"
	memoryGiB  = 64
	// nriTimeout is that of the emulated nodes, because the default is too short for a busy machine.
	apiTimeout, nriTimeout = 5 * time.Second, 8 * time.Second
)

func main() {
	if os.Args[0] == containerInit {
		enterContainer()
	}
	r := &runtime{Kubelet: &hostnode.Kubelet{Root: kubeletDir, CDIDir: "/var/run/cdi"}}
	r.Runtime = r
	flag.StringVar(&r.Node, "name", "", "The node's name")
	flag.StringVar(&r.Address, "address", "", "The node's IP address")
	flag.StringVar(&r.dns, "dns", "", "The IP address of the pods' name server")
	flag.StringVar(&r.images.fallback, "default-image", "", "The image that replaces one that no archive has")
	ipv6 := flag.String("ipv6-address", "", "The second IP address of a dual-stack node")
	kubeconfig := flag.String("kubeconfig", "", "The path of the kubeconfig")
	images := flag.String("images", "", "The comma-separated directories with image archives")
	flag.Parse()
	r.images.dirs = strings.Split(*images, ",")
	if err := run(context.Background(), r.Kubelet, *kubeconfig, *ipv6); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, k *hostnode.Kubelet, kubeconfig, ipv6 string) error {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return fmt.Errorf("read --kubeconfig: %w", err)
	}
	// Unlike HTTP/2, HTTP/1.1 replaces a connection after a timeout, so a node that was cut off recovers at once.
	config.Timeout = apiTimeout
	config.NextProtos = []string{"http/1.1"}
	config.QPS = -1
	k.Client, err = kubernetes.NewForConfig(config)
	if err != nil {
		return fmt.Errorf("use --kubeconfig: %w", err)
	}
	for _, dir := range []string{netnsDir, kubeletDir + "/plugins", kubeletDir + "/plugins_registry"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	adaptation.SetPluginRequestTimeout(nriTimeout)
	k.NRI, err = hostnode.ServeNRI("/var/run/nri", &k.Running)
	if err != nil {
		return fmt.Errorf("serve NRI: %w", err)
	}
	for err := createNode(ctx, k, ipv6); err != nil && !apierrors.IsAlreadyExists(err); err = createNode(ctx, k, ipv6) {
		log.Printf("Cannot create node %s, retrying: %v", k.Node, err)
		time.Sleep(time.Second)
	}
	go watchDriver(ctx, k)
	k.Run(ctx)
	return nil
}

func createNode(ctx context.Context, k *hostnode.Kubelet, ipv6 string) error {
	version, err := k.Client.Discovery().ServerVersion()
	if err != nil {
		return err
	}
	addresses := []corev1.NodeAddress{
		{Type: corev1.NodeInternalIP, Address: k.Address}, {Type: corev1.NodeHostName, Address: k.Node},
	}
	if ipv6 != "" {
		addresses = append(addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ipv6})
	}
	_, err = k.Client.CoreV1().Nodes().Create(ctx, &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: k.Node, Labels: map[string]string{
			corev1.LabelHostname: k.Node,
			corev1.LabelOSStable: goruntime.GOOS, corev1.LabelArchStable: goruntime.GOARCH,
		}},
		Status: corev1.NodeStatus{
			Capacity: corev1.ResourceList{
				"pods": resource.MustParse("110"),
				"cpu":  resource.MustParse("16"), "memory": *resource.NewQuantity(memoryGiB<<30, resource.BinarySI),
			},
			Addresses: addresses,
			NodeInfo: corev1.NodeSystemInfo{
				KubeletVersion:          version.GitVersion,
				ContainerRuntimeVersion: "containerd://" + hostnode.ContainerdVersion,
				OperatingSystem:         goruntime.GOOS, Architecture: goruntime.GOARCH,
			},
		},
	}, metav1.CreateOptions{})
	return err
}

// watchDriver keeps the driver registered for as long as one socket accepts connections.
func watchDriver(ctx context.Context, k *hostnode.Kubelet) {
	const interval = 300 * time.Millisecond
	for concurrency.Sleep(ctx, interval) {
		created := socketTime()
		if created.IsZero() {
			continue
		}
		registered, unregister := context.WithCancel(ctx)
		go func() {
			if err := k.Register(registered); err != nil {
				log.Printf("Cannot register the driver, retrying: %v", err)
				unregister()
			}
		}()
		for concurrency.Sleep(registered, interval) && socketTime().Equal(created) {
		}
		unregister()
	}
}

// socketTime returns when the agent created its registration socket, or zero if no agent listens.
func socketTime() time.Time {
	path := hostnode.RegistrationSocket(kubeletDir)
	if conn, err := net.Dial("unix", path); err == nil {
		defer conn.Close()
		if info, err := os.Stat(path); err == nil {
			return info.ModTime()
		}
	}
	return time.Time{}
}
