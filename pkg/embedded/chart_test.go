// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package embedded_test

import (
	"errors"
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/cilium/hive"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	operator "github.com/cilium/networkdriver/operator/pkg/networkdriver"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/pkg/networkdriver"
)

// Cilium's chart passes only the listed flags to the driver.
func TestCiliumsChartKnowsEachFlag(t *testing.T) {
	var listed []string
	data, err := os.ReadFile("../../tools/cilium/chart/files/network-driver/flags.yaml")
	require.NoError(t, errors.Join(err, yaml.Unmarshal(data, &listed)))
	registered := map[string]bool{}
	for _, program := range []*hive.Hive{hive.New(networkdriver.Cell), hive.New(operator.Cell(config.DefaultConfig()))} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		program.RegisterFlags(flags)
		flags.VisitAll(func(flag *pflag.Flag) { registered[flag.Name] = true })
	}
	ciliums := regexp.MustCompile("^(auto-create-cilium-node-resource|k8s-namespace|leader-election-.*|node-name)$")
	require.ElementsMatch(t, listed, slices.DeleteFunc(slices.Collect(maps.Keys(registered)), ciliums.MatchString))
}
