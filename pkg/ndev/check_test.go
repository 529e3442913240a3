// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/cli-runtime/pkg/genericiooptions"
)

func TestCheckNeedsConsent(t *testing.T) {
	for answer, isConsent := range map[string]bool{"y\n": true, " Yes": true, "": false, "\n": false,
		"no\ny\n": false} {
		c := checking{streams: genericiooptions.IOStreams{In: strings.NewReader(answer), ErrOut: io.Discard}}
		require.Equal(t, isConsent, c.confirm(t.Context()) == nil, "%q", answer)
	}
}

func TestCheckRefusesBadFlags(t *testing.T) {
	for args, want := range map[string]string{"--vlan 4095": "vlan: 4095 is not in", "--timeout 0s": "--timeout",
		"-o xml": "--output"} {
		_, _, err := newFakeAPI(t, "testdata/quickstart.yaml").run(strings.Fields("check " + args)...)
		require.ErrorContains(t, err, want)
	}
}
