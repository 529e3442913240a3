// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// sidebarOf returns a group for each section of the index, with each page where the index first links to it.
export function sidebarOf(read) {
  const titleOf = (text) => text.match(/^#+ (.*)/m)[1].replaceAll('`', '')
  const listed = new Set()
  return read('README.md').split(/^(?=## )/m).map((section) => {
    const items = []
    for (const [, page] of section.matchAll(/\]\((\w[^)#:]*\.md)[)#]/g)) {
      if (!listed.has(page)) {
        listed.add(page)
        items.push({ text: titleOf(read(page)), link: `/${page}` })
      }
    }
    return { text: titleOf(section), items }
  })
}
