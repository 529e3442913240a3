// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/ndev/reader"
)

// completionTimeout keeps an unreachable cluster from blocking the shell.
const completionTimeout = 5 * time.Second

// nameSource lists the names that may complete a word.
type nameSource func(ctx context.Context, read *reader.Reader, namespace, word string, add func(string)) error

// addCompletions completes the names of networks, pods and nodes.
func addCompletions(root *cobra.Command, config *genericclioptions.ConfigFlags) {
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "describe", "set", "delete", "connectivity":
			cmd.ValidArgsFunction = complete(config, 1, networkNames)
		case "pod":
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
		return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, word) }),
			cobra.ShellCompDirectiveNoFileComp
	}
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
		namespace, prefix = typed, typed+"/"
	}
	return read.Pods(ctx, namespace, func(pod *corev1.Pod) { add(prefix + pod.Name) })
}
