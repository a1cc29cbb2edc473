/**
 * Installs Rollcall from a git URL with each package manager, by the commands of the documents.
 * Each installation must run `rollcall dev` and the README's programs.
 */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { findBlock, findInlineCommand, findShellBlock } from '../../support/docs/blocks.js';
import { useWorkspace } from '../../support/docs/installation.js';
import { PACKAGE_MANAGERS, PNPM } from '../../support/system/package-managers.js';

const INSTALL_PAGE = 'docs/guides/install.md';
const NPM_INSTALL = findBlock('README.md', ' git+', 'sh').replace(/^npx .*\n/m, '');
const NPM_FILES = ['package.json', 'package-lock.json', '.npmrc'];
const PNPM_FILES = ['package.json', 'pnpm-lock.yaml', 'pnpm-workspace.yaml'];

vi.setConfig({ testTimeout: 600_000 });

const workspace = useWorkspace();

test('the README and the guide give the same commands for npm', () => {
  expect(workspace.insertUrl(findShellBlock(INSTALL_PAGE, 'git+URL'))).toBe(
    workspace.insertUrl(NPM_INSTALL),
  );
});

test.each(PACKAGE_MANAGERS)(
  '$name installs the command and the SDK from a git URL, and again from the lock file, also in production',
  async (manager) => {
    const project = workspace.createProject(manager);
    const install =
      manager === PNPM ? findInlineCommand(INSTALL_PAGE, 'pnpm add git+') : NPM_INSTALL;
    await project.run(`export NODE_ENV=production\n${workspace.insertUrl(install)}`);
    await project.expectReadmeToWork();

    // Another machine has only the files that the project commits.
    const checkout = workspace.createProject(manager);
    const files = manager === PNPM ? PNPM_FILES : NPM_FILES;
    for (const file of files) cpSync(join(project.dir, file), join(checkout.dir, file));
    await checkout.run(manager.frozenInstall);
    await checkout.expectReadmeToWork();
  },
);
