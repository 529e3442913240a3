// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

import path from 'node:path'

// sidebarOf returns a group for each directory, in the order of the index's sections. A group has the pages of its
// directory that its section links to, and then the groups of its subdirectories.
export function sidebarOf(read) {
  const titleOf = (page) => read(page).match(/^# (.*)/m)[1].replaceAll('`', '')
  const groups = new Map()
  const sidebar = []
  for (const section of read('README.md').split(/^(?=##+ )/m)) {
    const dir = section.match(/^##+ \[.*\]\((.*)\/README\.md\)/)?.[1] ?? '.'
    const linked = new Set([...section.matchAll(/\]\((\w[^)#:]*\.md)[)#]/g)].map(([, page]) => page))
    const group = {
      text: titleOf(`${dir}/README.md`),
      link: path.posix.join('/', dir, '/'),
      items: [...linked].filter((page) => path.posix.dirname(page) === dir && !page.endsWith('README.md'))
        .map((page) => ({ text: titleOf(page), link: `/${page}` })),
    }
    const siblings = dir.includes('/') ? groups.get(path.posix.dirname(dir)).items : sidebar
    siblings.push(group)
    groups.set(dir, group)
  }
  return sidebar
}
