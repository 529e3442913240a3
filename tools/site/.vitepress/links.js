// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// VitePress fails the build for a link to a missing page. This file does so for other files and for anchors.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

// rewriteLinks sends the links that leave the manual to the project's repository. Without one, they become text.
export function rewriteLinks(md, { manual, repository, projectURL }) {
  md.core.ruler.push('repository-links', ({ tokens, env }) => {
    const inline = tokens.flatMap((token) => token.children ?? [])
    inline.forEach((link, i) => {
      const href = link.type === 'link_open' ? link.attrGet('href') : '#'
      if (/^(#|\w+:)/.test(href)) return
      const [file, anchor = ''] = href.split(/(?=#)/)
      const target = path.posix.join(manual, path.posix.dirname(env.relativePath), file)
      if (!existsSync(path.join(repository, target))) {
        throw new Error(`${env.relativePath} links to ${target}, which does not exist`)
      }
      if (target.startsWith(`${manual}/`)) {
        // A README is the index of its directory.
        if (target.endsWith('/README.md')) {
          link.attrSet('href', target.slice(manual.length, -'README.md'.length) + anchor)
        }
      } else if (projectURL) {
        link.attrSet('href', `${projectURL.replace(/\/$/, '')}/blob/HEAD/${target}${anchor}`)
      } else {
        link.hidden = inline.slice(i).find((token) => token.type === 'link_close').hidden = true
        link.attrs = null
      }
    })
  })
}

// checkAnchors throws if a built page links to an anchor that its target lacks.
export function checkAnchors(dir, base) {
  const pages = new Map(readdirSync(dir, { recursive: true }).filter((file) => file.endsWith('.html'))
    .map((file) => [base + file, readFileSync(path.join(dir, file), 'utf8')]))
  const broken = []
  for (const [page, html] of pages) {
    for (const [, href] of html.matchAll(/<a [^>]*href="([^":]*#[^"]+)"/g)) {
      const { pathname, hash } = new URL(href, `file://${page}`)
      const target = pages.get(pathname.replace(/\/$/, '/index.html'))
      if (!target?.includes(` id="${decodeURIComponent(hash.slice(1))}"`)) broken.push(`${page} links to ${href}`)
    }
  }
  if (broken.length > 0) throw new Error(`these anchors do not exist:\n${broken.join('\n')}`)
}
