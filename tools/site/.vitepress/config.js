// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// "make docs" copies this directory and the manual to one place, and builds the site there.

import { readdirSync, readFileSync } from 'node:fs'
import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'
import { checkAnchors, rewriteLinks } from './links.js'
import { sidebarOf } from './sidebar.js'

const manual = 'Documentation'
const readmes = readdirSync(manual, { recursive: true }).filter((file) => file.endsWith('README.md'))

export default defineConfig({
  title: 'Cilium Network Driver',
  description: 'Network devices for Kubernetes pods, through Dynamic Resource Allocation',
  base: process.env.DOCS_BASE,
  srcDir: manual,
  // This is _out/docs. The preview ignores the flag --outDir.
  outDir: '../docs',
  rewrites: Object.fromEntries(readmes.map((file) => [file, file.replace('README.md', 'index.md')])),
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    // The pages are GitHub's Markdown: messages name their anchors, and braces are text.
    anchor: { slugify: slug },
    attrs: { disable: true },
    config(md) {
      rewriteLinks(md, { manual, repository: process.env.REPOSITORY, projectURL: process.env.PROJECT_URL })
      const code = md.renderer.rules.code_inline
      md.renderer.rules.code_inline = (...args) => code(...args).replace('<code', '<code v-pre')
    },
  },
  themeConfig: {
    sidebar: sidebarOf((page) => readFileSync(`${manual}/${page}`, 'utf8')),
    search: { provider: 'local' },
  },
  buildEnd: ({ outDir, site }) => checkAnchors(outDir, site.base),
})
