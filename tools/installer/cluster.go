// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"errors"
	"fmt"
	"time"

	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/cli"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // A kubeconfig may need the same providers as for kubectl.
	"k8s.io/client-go/rest"
)

// The labels of the chart's workloads and their pods.
const (
	driverSelector = "app.kubernetes.io/name=cilium-network-driver"
	agentSelector  = driverSelector + ",app.kubernetes.io/component=agent"
)

// requestTimeout ends the wait for an API server or a node that does not answer.
const requestTimeout = 30 * time.Second

// cluster is the cluster to install into.
type cluster struct {
	// context stays the same even if the user selects another one during the build.
	context string
	config  *rest.Config
	client  kubernetes.Interface
	// exec runs a command in an agent's pod and returns its standard output, also if the command fails.
	exec func(ctx context.Context, pod *corev1.Pod, command []string) ([]byte, error)
}

// helmSettings reads Helm's environment variables.
func helmSettings() *cli.EnvSettings {
	settings := cli.New()
	// The library takes KUBECONFIG for the name of one file. Without a name, it loads the list of files as kubectl
	// does.
	settings.KubeConfig = ""
	return settings
}

// connect reads the kubeconfig as Helm does.
func connect() (*cluster, error) {
	settings := helmSettings()
	loader := settings.RESTClientGetter().ToRawKubeConfigLoader()
	kubeconfig, err := loader.RawConfig()
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig: %w", err)
	}
	c := &cluster{context: settings.KubeContext}
	if c.context == "" {
		c.context = kubeconfig.CurrentContext
	}
	if c.context == "" {
		return nil, errors.New("the kubeconfig has no current context: set KUBECONFIG, or run kubectl config use-context")
	}
	c.config, err = loader.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("read context %s of the kubeconfig: %w", c.context, err)
	}
	c.config.QPS = -1
	c.exec = c.execInAgent
	c.client, err = kubernetes.NewForConfig(c.config)
	return c, err
}

// checkServer returns the API server's version, or the reason why the driver cannot work with that server.
func (c *cluster) checkServer(chart *chartv2.Chart) (string, error) {
	config := rest.CopyConfig(c.config)
	config.Timeout = requestTimeout
	server, err := discovery.NewDiscoveryClientForConfig(config)
	if err != nil {
		return "", err
	}
	version, err := server.ServerVersion()
	if err != nil {
		return "", fmt.Errorf("cannot reach the cluster of context %s: %w", c.context, err)
	}
	if !chartutil.IsCompatibleRange(chart.Metadata.KubeVersion, version.GitVersion) {
		return "", fmt.Errorf("the cluster of context %s has Kubernetes %s: upgrade it to %s or later",
			c.context, version.GitVersion, minKubernetes)
	}
	_, err = server.ServerResourcesForGroupVersion(resourceapi.SchemeGroupVersion.String())
	if apierrors.IsNotFound(err) {
		return "", fmt.Errorf("the cluster of context %s does not serve %s: enable Dynamic Resource Allocation in its "+
			"API server", c.context, resourceapi.SchemeGroupVersion)
	}
	return version.GitVersion, err
}
