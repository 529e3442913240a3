// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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

func TestAwaitChangeOfTheRegistrationFolder(t *testing.T) {
	for name, c := range map[string]struct {
		missing bool
		change  func(folder string) error
	}{
		"nothing":                {},
		"nothing, and no folder": {missing: true},
		"the folder is made":     {missing: true, change: func(folder string) error { return os.Mkdir(folder, 0o750) }},
		"a file comes":           {change: func(folder string) error { return os.WriteFile(filepath.Join(folder, "other.sock"), nil, 0o600) }},
		"other permissions":      {change: func(folder string) error { return os.Chmod(folder, 0o500) }},
		"another folder": {change: func(folder string) error {
			return errors.Join(os.Rename(folder, folder+".old"), os.Mkdir(folder, 0o750), os.Chtimes(folder, time.Now(), time.Now()))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			config := Config{KubeletRootDir: t.TempDir(), DriverName: "driver"}
			folder := filepath.Join(config.KubeletRootDir, "plugins_registry")
			synctest.Test(t, func(t *testing.T) {
				if !c.missing {
					require.NoError(t, os.Mkdir(folder, 0o750))
					require.NoError(t, os.Chtimes(folder, time.Now(), time.Now())) // the bubble's time is long ago
				}
				gaveUp := config.gaveUp(errors.New("no"))
				if c.change != nil {
					require.NoError(t, c.change(folder))
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				gaveUp.AwaitChange(ctx)
				require.Equal(t, c.change != nil, ctx.Err() == nil, "the wait has ended by itself")
			})
		})
	}
}
