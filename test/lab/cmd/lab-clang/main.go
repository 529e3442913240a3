// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command lab-clang is the compiler in the lab's image of Cilium. Cilium compiles its datapath at each start, which
// would take an emulated node minutes. This program has the real clang do that outside the node, once for each input.
//
//	clang ARGUMENT...        # in the image
//	lab-clang serve ROOT     # in the lab's network namespace; ROOT has clang and Cilium's sources
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sync/singleflight"

	"github.com/cilium/networkdriver/pkg/statedir/atomicfile"
)

const (
	// address is on the nodes' management network.
	address = "10.88.0.1:8419"
	// sources are at this path both in the image and below ROOT.
	sources = "/var/lib/cilium/bpf"
	nobody  = 65534
)

// request is one run of clang, which writes its result to standard output.
type request struct {
	Args []string
	// Headers has the files that Cilium generated, by the index of the -I argument that names their directory.
	Headers map[int]map[string][]byte
}

func main() {
	log.SetFlags(0)
	if len(os.Args) == 3 && os.Args[1] == "serve" {
		log.Fatal(http.ListenAndServe(address, &compiler{root: os.Args[2]}))
	}
	if err := ask(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func ask(args []string) error {
	r := request{Args: args, Headers: map[int]map[string][]byte{}}
	for i, arg := range args {
		dir, isInclude := strings.CutPrefix(arg, "-I")
		if !isInclude || strings.HasPrefix(dir, sources) {
			continue
		}
		r.Args[i] = "-I"
		r.Headers[i] = map[string][]byte{} // The directory's name must not prevent a reuse.
		files, _ := filepath.Glob(dir + "/*.h")
		for _, file := range files {
			data, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			r.Headers[i][filepath.Base(file)] = data
		}
	}
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	response, err := http.Post("http://"+address, "application/json", bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("reach the lab's compiler: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		message, _ := io.ReadAll(response.Body)
		return errors.New(string(message))
	}
	_, err = io.Copy(os.Stdout, response.Body)
	return err
}

type compiler struct {
	root    string
	running singleflight.Group
}

func (c *compiler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	result := filepath.Join(c.root, "results", fmt.Sprintf("%x", sha256.Sum256(body)))
	if _, missing := os.Stat(result); err == nil && missing != nil {
		_, err, _ = c.running.Do(result, func() (any, error) { return nil, c.compile(body, result) })
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	http.ServeFile(w, r, result)
}

// compile runs clang without privileges and below the root, because its arguments come from a node.
func (c *compiler) compile(body []byte, result string) error {
	var r request
	if err := json.Unmarshal(body, &r); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(c.root, "headers")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	err = errors.Join(os.Chmod(temp, 0o755), os.MkdirAll(filepath.Dir(result), 0o755))
	for i := range r.Args {
		if files, ok := r.Headers[i]; ok {
			dir := fmt.Sprintf("/%s/%d", filepath.Base(temp), i)
			r.Args[i] = "-I" + dir
			err = errors.Join(err, os.Mkdir(c.root+dir, 0o755))
			for name, data := range files {
				err = errors.Join(err, os.WriteFile(filepath.Join(c.root, dir, filepath.Base(name)), data, 0o644))
			}
		}
	}
	if err != nil {
		return err
	}
	var messages bytes.Buffer
	clang := exec.Command("/usr/lib/llvm-19/bin/clang", r.Args...)
	clang.Dir = "/"
	clang.Stderr = &messages
	clang.SysProcAttr = &syscall.SysProcAttr{Chroot: c.root, Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	object, err := clang.Output()
	if err != nil {
		return fmt.Errorf("clang: %w: %s", err, &messages)
	}
	return atomicfile.Write(result, object, 0o644)
}
