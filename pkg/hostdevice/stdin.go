// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"fmt"
	"io"
	"os"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// maxInput is far more than the largest NetworkAttachmentDefinition that the API server stores.
const maxInput = 4 << 20

// Main serves the call that has started the process, and exits if it fails. about is printed without a call.
func (p *Plugin) Main(about string) {
	if verb := os.Getenv("CNI_COMMAND"); verb != "" && verb != "VERSION" {
		if err := limitStdin(); err != nil {
			_ = err.Print() // The exit status reports the failure too.
			os.Exit(1)
		}
	}
	skel.PluginMainFuncs(p.Funcs(), Versions, about)
}

// limitStdin replaces os.Stdin with a checked copy, because the CNI library reads that file without a limit.
func limitStdin() *types.Error {
	data, err := io.ReadAll(io.LimitReader(os.Stdin, maxInput+1))
	if err != nil {
		return types.NewError(types.ErrIOFailure, "read the network configuration from stdin: "+err.Error(), "")
	}
	if len(data) > maxInput {
		return types.NewError(types.ErrInvalidNetworkConfig,
			fmt.Sprintf("the network configuration on stdin is larger than %d MiB; shorten it", maxInput>>20), "")
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		return types.NewError(types.ErrIOFailure, "copy the network configuration: "+err.Error(), "")
	}
	os.Stdin = reader
	go panics.Guard(func() {
		_, _ = writer.Write(data) // The library reports a configuration that is incomplete.
		_ = writer.Close()
	})()
	return nil
}
