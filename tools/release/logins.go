// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/docker/cli/cli/config"
	"github.com/google/go-containerregistry/pkg/authn"
	imagename "github.com/google/go-containerregistry/pkg/name"
	"helm.sh/helm/v4/pkg/cli"
)

// logins is an [authn.Keychain] with the credentials of "helm registry login" and then "docker login". Helm pushes the
// chart with those, so the library's own keychain, which reads Podman's and not Helm's, would not suit.
type logins struct{}

func (logins) Resolve(target authn.Resource) (authn.Authenticator, error) {
	host := target.RegistryStr()
	if host == imagename.DefaultRegistry || host == "registry-1.docker.io" {
		host = authn.DefaultAuthKey
	}
	home, _ := os.UserHomeDir()
	docker := filepath.Join(cmp.Or(os.Getenv("DOCKER_CONFIG"), filepath.Join(home, ".docker")), config.ConfigFileName)
	for _, file := range []string{cli.New().RegistryConfig, docker} {
		login, err := readLogin(file, host)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read the registry's credentials from %s: %w", file, err)
		}
		if login != (authn.AuthConfig{}) {
			return authn.FromConfig(login), nil
		}
	}
	return authn.Anonymous, nil
}

func readLogin(file, host string) (authn.AuthConfig, error) {
	in, err := os.Open(file)
	if err != nil {
		return authn.AuthConfig{}, err
	}
	defer in.Close()
	stored, err := config.LoadFromReader(in)
	if err != nil {
		return authn.AuthConfig{}, err
	}
	l, err := stored.GetAuthConfig(host)
	return authn.AuthConfig{
		Username: l.Username, Password: l.Password, IdentityToken: l.IdentityToken, RegistryToken: l.RegistryToken,
	}, err
}
