// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAwaitChangeOfRegistrationDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		missing bool
		change  func(dir string) error
	}{
		"no change":                   {},
		"no change, and no directory": {missing: true},
		"directory is created":        {missing: true, change: func(dir string) error { return os.Mkdir(dir, 0o750) }},
		"file is added":               {change: func(dir string) error { return os.WriteFile(filepath.Join(dir, "other.sock"), nil, 0o600) }},
		"mode changes":                {change: func(dir string) error { return os.Chmod(dir, 0o500) }},
		"directory is replaced": {change: func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o750), os.Chtimes(dir, time.Now(), time.Now()))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			config := Config{KubeletRootDir: t.TempDir(), DriverName: "driver"}
			dir := filepath.Join(config.KubeletRootDir, "plugins_registry")
			synctest.Test(t, func(t *testing.T) {
				if !c.missing {
					require.NoError(t, os.Mkdir(dir, 0o750))
					require.NoError(t, os.Chtimes(dir, time.Now(), time.Now())) // the fake clock is far in the past
				}
				gaveUp := config.gaveUp(errors.New("no"))
				if c.change != nil {
					require.NoError(t, c.change(dir))
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				gaveUp.AwaitChange(ctx)
				require.Equal(t, c.change != nil, ctx.Err() == nil, "AwaitChange returns only after a change")
			})
		})
	}
}
