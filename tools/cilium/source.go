// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cilium

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"
	"sigs.k8s.io/yaml"
)

// Source is the source of Cilium 1.20. Its methods do not change it.
type Source struct {
	// Dir is a checkout, or the directory of the Go module.
	Dir string
	// Version is Cilium's, such as 1.20.5.
	Version string
	// Images are Cilium's published images of that version.
	Images Images

	driver     string // the directory of the driver's repository
	isCheckout bool
}

// Images are references to the images of Cilium's agent and its generic operator.
type Images struct {
	Agent    string `json:"agent"`
	Operator string `json:"operator"`
}

// OpenSource opens a checkout. Without one, it downloads the module that integration/cilium of the driver requires.
func OpenSource(ctx context.Context, checkout, driver string) (Source, error) {
	s := Source{Dir: checkout, driver: driver, isCheckout: checkout != ""}
	if checkout == "" {
		out, err := runGo(ctx, filepath.Join(driver, "integration", "cilium"), nil, "mod", "download", "-json", ciliumModule)
		if err != nil {
			return s, err
		}
		var module struct{ Dir string }
		if err := json.Unmarshal(out, &module); err != nil {
			return s, fmt.Errorf("find the module %s: %w", ciliumModule, err)
		}
		s.Dir = module.Dir
	}
	valuesFile := filepath.Join(ChartDir, "values.yaml")
	texts, _, err := plan(s.Dir, []edit{{"VERSION", checkVersion}, {valuesFile, keep}})
	if err != nil {
		return s, fmt.Errorf("%w; set CILIUM to a checkout of Cilium 1.20, or leave it empty", err)
	}
	s.Version = strings.TrimSpace(texts[filepath.Join(s.Dir, "VERSION")])
	type image struct{ Repository, Tag string }
	var values struct {
		Image    image
		Operator struct{ Image image }
	}
	if err := yaml.Unmarshal([]byte(texts[filepath.Join(s.Dir, valuesFile)]), &values); err != nil {
		return s, fmt.Errorf("read the images in %s of %s: %w", valuesFile, s.Dir, err)
	}
	s.Images = Images{
		Agent:    values.Image.Repository + ":" + values.Image.Tag,
		Operator: values.Operator.Image.Repository + operatorVariant + ":" + values.Operator.Image.Tag,
	}
	return s, nil
}

// PrepareCopy replaces dir with a copy of the source that has the driver.
func (s Source) PrepareCopy(ctx context.Context, dir string) error {
	source, _ := filepath.Abs(s.Dir) // Without a working directory, the copy fails.
	target, _ := filepath.Abs(dir)
	if strings.HasPrefix(source+"/", target+"/") || strings.HasPrefix(target, source+"/") {
		return fmt.Errorf("the build directory %s overlaps with the checkout %s; move the checkout", target, source)
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := copyTree(s.Dir, dir, ".git", "Documentation", "examples", "vendor"); err != nil {
		return fmt.Errorf("copy Cilium's source: %w", err)
	}
	if err := apply(dir, []edit{{"go.mod", dropTools}}); err != nil {
		return err
	}
	return Prepare(ctx, dir, s.driver)
}

// copyTree copies the regular files below a directory, except those in the omitted directories at its top.
func copyTree(from, to string, omitted ...string) error {
	tree := os.DirFS(from)
	return fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(omitted, name):
			return fs.SkipDir
		case entry.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o755)
		case !entry.Type().IsRegular():
			return nil
		}
		data, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, name), data, 0o644)
	})
}

// dropTools removes Cilium's code generators, which no program imports, so that nothing downloads them.
func dropTools(text string) (string, error) {
	const forked = "sigs.k8s.io/controller-tools"
	f, err := modfile.Parse("go.mod", []byte(text), nil)
	if err != nil {
		return "", err
	}
	// These methods never fail.
	for _, tool := range f.Tool {
		_ = f.DropTool(tool.Path)
	}
	_ = f.DropRequire(forked)
	_ = f.DropReplace(forked, "")
	f.Cleanup()
	return string(modfile.Format(f.Syntax)), nil
}
