// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command prepare adds the driver to Cilium 1.20. It runs in the directory tools.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"

	"github.com/cilium/networkdriver/tools/cilium"
)

const repository = ".."

func main() {
	vendored := flag.Bool("vendored", false, "only adapt the clients, in a module that vendors Cilium")
	module := flag.Bool("module", false, "first replace the directory with a copy of Cilium's Go module")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var err error
	switch dir := flag.Arg(0); {
	case flag.NArg() != 1 || dir == "":
		err = errors.New("name one checkout of Cilium 1.20, as in: make prepare-cilium CILIUM=../cilium")
	case *vendored:
		err = cilium.AdaptVendored(dir)
	case *module:
		var source cilium.Source
		source, err = cilium.OpenSource(ctx, "", repository)
		if err == nil {
			err = source.PrepareCopy(ctx, dir)
		}
	default:
		if err = cilium.Prepare(ctx, dir, repository); err == nil {
			fmt.Printf("%s has the driver's cells and chart. Run this command again after each \"go mod vendor\" there.\n",
				dir)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "prepare:", err)
		os.Exit(1)
	}
}
