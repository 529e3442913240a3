// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package headers

import (
	"testing"

	"golang.org/x/tools/go/analysis/analysistest"
)

func TestAnalyzer(t *testing.T) {
	analysistest.Run(t, analysistest.TestData(), Analyzer, "a")
}
