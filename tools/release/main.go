// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command release builds the files of a release other than the container images: the chart, the archives of the kubectl
// plugin and the CNI plugin, the SBOM and the checksums. The output is reproducible: it contains no time but the
// commit's, and no user name or build path.
//
//	release check --version 1.2.3                  # check that this commit can be released
//	release pack --version 1.2.3 --programs DIR --dir DIR ...
//	release ndev --version v1.2.3 --dir DIR ...    # pack only the kubectl plugin
//	release chart --version 1.2.3 --dir DIR        # pack only the chart
//	release push --registry HOST/PATH --dir DIR    # push the images and the chart; without --dir, only check
//	release install --registry HOST/PATH --dir DIR ... COMMAND   # check the cluster, run COMMAND, push and install
//	release push-cilium --registry HOST/PATH --version 1.2.3 --dir DIR ...   # build and push Cilium with the driver
//	release checkout --dir DIR [--version 1.2.3]   # check out a release, by default the last, and print its version
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"github.com/cilium/networkdriver/tools/installer"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// source is the commit to release.
type source struct {
	repository string // the path of the checkout
	url        string // the web address of the repository, if it is known
	version    string
	revision   string
	time       time.Time // of the commit
}

func (s *source) setURL(value string) error {
	if u, err := url.Parse(value); value != "" && (err != nil || u.Scheme == "" || u.Host == "") {
		return errors.New("set PROJECT_URL to an address such as https://git.example.com/team/driver")
	}
	s.url = strings.TrimSuffix(value, "/")
	return nil
}

// baseURL is for fields that cannot be empty. Its default is in a reserved domain, which nobody can own.
func (s *source) baseURL() string { return cmp.Or(s.url, "https://"+product+".invalid") }

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("specify a command: check, pack, ndev, chart, push, push-cilium, install or checkout")
	}
	var s source
	var programs, dir, registry string
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	flags.StringVar(&s.repository, "repository", ".", "directory of the repository")
	flags.StringVar(&s.version, "version", "", "version to release")
	flags.Func("url", "web address of the repository that publishes the release", s.setURL)
	flags.StringVar(&programs, "programs", "", "directory with the programs, in one subdirectory per platform, such as linux-amd64")
	flags.StringVar(&dir, "dir", "", "output directory")
	flags.StringVar(&registry, "registry", "", "registry and path to push to")
	var options installer.Options
	flags.StringVar(&options.ValuesFile, "values", "", "file with Helm values to install with")
	flags.StringVar(&options.Plugin, "plugin", "", "path of the built kubectl plugin")
	flags.StringVar(&options.PluginDir, "plugin-dir", "", "directory to install the kubectl plugin in")
	architectures := flags.String("arch", "", "space-separated architectures of the images to install")
	from := flags.String("from", "", "directory with the files of a release to install, in place of those in --dir")
	confirm := flags.String("confirm", "", `"yes" confirms an upgrade that skips a release`)
	var inside ciliumOptions
	flags.StringVar(&inside.checkout, "cilium", "", "checkout of Cilium to build, in place of its Go module")
	flags.StringVar(&inside.mirror, "cilium-registry", "", "registry and path that mirror Cilium's images")
	flags.StringVar(&inside.tags, "tags", "", "comma-separated build tags in addition to Cilium's")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	switch args[0] {
	case "check":
		return check(ctx, s.repository, s.version)
	case "push":
		if dir == "" {
			_, err := openRegistry(ctx, registry)
			return err
		}
		return push(ctx, os.Stdout, dir, registry)
	case "install":
		options.Architectures = strings.Fields(*architectures)
		options.Confirm = confirmation(*confirm, os.Stdin, os.Stdout)
		changelog, err := os.ReadFile(filepath.Join(s.repository, "CHANGELOG.md"))
		if err != nil {
			return err
		}
		options.Changelog = string(changelog)
		return install(ctx, options, registry, cmp.Or(*from, dir), *from != "", flags.Args())
	case "checkout":
		version, err := checkOut(ctx, s.repository, s.version, dir)
		if err == nil {
			fmt.Println(version)
		}
		return err
	}
	if err := s.readCommit(ctx); err != nil {
		return err
	}
	switch args[0] {
	case "push-cilium":
		inside.architectures = strings.Fields(*architectures)
		return s.pushCilium(ctx, os.Stdout, inside, dir, registry)
	case "pack":
		return s.pack(programs, dir)
	case "chart":
		return s.packChart(dir)
	case "ndev":
		return s.packPlugin(dir, dir)
	default:
		return fmt.Errorf("unknown command %q; use check, pack, ndev, chart, push, push-cilium, install or checkout", args[0])
	}
}
