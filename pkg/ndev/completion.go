// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

// completionTimeout keeps an unreachable cluster from blocking the shell.
const completionTimeout = 5 * time.Second

// anywhere lets a flag be completed after any number of arguments.
const anywhere = math.MaxInt

// nameSource lists the names that may complete a word.
type nameSource func(ctx context.Context, read *reader.Reader, namespace, word string, add func(string)) error

// addCompletions completes the names of networks, pods, nodes and namespaces, and those in the kubeconfig.
func addCompletions(root *cobra.Command, config *genericclioptions.ConfigFlags) {
	for _, cmd := range root.Commands() {
		_ = cmd.RegisterFlagCompletionFunc("namespaces", complete(config, anywhere, namespaceList)) // Few have the flag.
		switch cmd.Name() {
		case "describe", "set", "delete", "connectivity":
			cmd.ValidArgsFunction = complete(config, 1, networkNames)
		case "pod", "capture", "observe":
			cmd.ValidArgsFunction = complete(config, 1, podNames)
		case "policy":
			cmd.ValidArgsFunction = complete(config, 2, podNames)
		default:
			cmd.ValidArgsFunction = cobra.NoFileCompletions
		}
	}
	// These calls fail only for a flag that does not exist.
	_ = root.RegisterFlagCompletionFunc("network", complete(config, 1, networkNames))
	_ = root.RegisterFlagCompletionFunc("node", complete(config, 1, nodeNames))
	_ = root.RegisterFlagCompletionFunc("namespace", complete(config, anywhere, namespaceNames))
	for _, flag := range []string{"context", "cluster", "user"} {
		_ = root.RegisterFlagCompletionFunc(flag, completeFromKubeconfig(config, flag))
	}
	_ = root.RegisterFlagCompletionFunc("output",
		cobra.FixedCompletions([]string{"wide", "json", "yaml"}, cobra.ShellCompDirectiveNoFileComp))
}

// complete completes the first count arguments. It offers nothing after an error, which a shell could not display.
func complete(config *genericclioptions.ConfigFlags, count int, source nameSource) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) (names []string, _ cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		if read, scope, err := connectInScope(cmd, config); err == nil && len(args) < count {
			_ = source(ctx, read, scope.Namespace, word, func(name string) { names = append(names, name) })
		}
		return startingWith(word, names)
	}
}

func completeFromKubeconfig(config *genericclioptions.ConfigFlags, flag string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		file, _ := config.ToRawKubeConfigLoader().RawConfig() // It is empty after an error.
		names := map[string]iter.Seq[string]{
			"context": maps.Keys(file.Contexts), "cluster": maps.Keys(file.Clusters), "user": maps.Keys(file.AuthInfos),
		}
		return startingWith(word, slices.Sorted(names[flag]))
	}
}

func startingWith(word string, names []string) ([]string, cobra.ShellCompDirective) {
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, word) }),
		cobra.ShellCompDirectiveNoFileComp
}

func namespaceNames(ctx context.Context, read *reader.Reader, _, _ string, add func(string)) error {
	return read.Namespaces(ctx, func(n *corev1.Namespace) { add(n.Name) })
}

// namespaceList completes the name after the last comma.
func namespaceList(ctx context.Context, read *reader.Reader, _, word string, add func(string)) error {
	typed := word[:strings.LastIndex(word, ",")+1]
	return read.Namespaces(ctx, func(n *corev1.Namespace) { add(typed + n.Name) })
}

func networkNames(ctx context.Context, read *reader.Reader, _, _ string, add func(string)) error {
	return read.Networks(ctx, func(n *v2alpha1.CiliumNetworkDriverNetwork) { add(n.Name) })
}

func nodeNames(ctx context.Context, read *reader.Reader, _, _ string, add func(string)) error {
	return read.NodeConfigs(ctx, "", func(n *v2alpha1.CiliumNetworkDriverNodeConfig) { add(n.Name) })
}

func podNames(ctx context.Context, read *reader.Reader, namespace, word string, add func(string)) error {
	prefix := ""
	if typed, _, found := strings.Cut(word, "/"); found && typed != "" {
		namespace = typed
		prefix = typed + "/"
	}
	return read.Pods(ctx, namespace, func(pod *corev1.Pod) { add(prefix + pod.Name) })
}
