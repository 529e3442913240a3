// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// lostRevisions stands for what a cluster writes between its backup and the restore.
const lostRevisions = 2000

func (cp *ControlPlane) etcdDir() string { return filepath.Join(cp.dir, "etcd") }

// BackUpEtcd copies etcd's data into an empty directory. It then advances the revision, as a busy cluster would.
func (l *Lab) BackUpEtcd(ctx context.Context, dir string) error {
	etcd := l.cp.processes.Get(Etcd)
	if err := etcd.Signal(unix.SIGSTOP); err != nil {
		return err
	}
	if err := errors.Join(run(ctx, "", nil, "cp", "-aT", l.cp.etcdDir(), dir), etcd.Signal(unix.SIGCONT)); err != nil {
		return err
	}
	revision, err := l.advanceEtcd(ctx, 0)
	if err == nil {
		_, err = l.advanceEtcd(ctx, revision+lostRevisions)
	}
	return err
}

// RestoreEtcd restarts the control plane with the data of [Lab.BackUpEtcd]. bump has the effect of etcdutl's options
// --bump-revision and --mark-compacted.
func (l *Lab) RestoreEtcd(ctx context.Context, dir string, bump bool) error {
	var revision int64
	for _, c := range slices.Backward(l.cp.commands) {
		var err error
		if c.Name == Etcd {
			revision, err = l.advanceEtcd(ctx, 0)
		}
		if err := errors.Join(err, l.cp.processes.Get(c.Name).Stop(0)); err != nil {
			return err
		}
		l.cp.processes.Set(c.Name, nil)
	}
	if err := errors.Join(os.RemoveAll(l.cp.etcdDir()), run(ctx, "", nil, "cp", "-aT", dir, l.cp.etcdDir())); err != nil {
		return err
	}
	for _, c := range l.cp.commands {
		err := l.cp.Start(ctx, c.Name)
		if err == nil && c.Name == Etcd && bump {
			revision, err = l.advanceEtcd(ctx, revision+1)
			if err == nil {
				_, err = l.callEtcd(ctx, "compaction", fmt.Sprintf(`{"revision": %d}`, revision))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// advanceEtcd writes a key that Kubernetes does not use, at least once and until etcd has reached the revision.
func (l *Lab) advanceEtcd(ctx context.Context, to int64) (revision int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for revision < max(to, 1) {
		revision, err = l.callEtcd(ctx, "put", `{"key": "bGFi"}`)
		if err != nil && !concurrency.Sleep(ctx, 100*time.Millisecond) {
			return 0, err
		}
	}
	return revision, nil
}

// callEtcd calls a method of etcd's key-value API, and returns the revision afterwards.
func (l *Lab) callEtcd(ctx context.Context, method, body string) (int64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, l.cp.etcd+"/v3/kv/"+method, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = netns.Do(l.NetNS(), func() (err error) {
			conn, err = (&net.Dialer{}).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	var answer struct {
		Message string
		Header  struct {
			Revision int64 `json:",string"`
		}
	}
	if err = json.NewDecoder(response.Body).Decode(&answer); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("etcd refuses %s: %s", method, answer.Message)
	}
	return answer.Header.Revision, err
}
