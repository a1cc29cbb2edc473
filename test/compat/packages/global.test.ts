/** Installs Rollcall for the whole machine from a git URL, by the commands of the guide. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { findInlineCommand } from '../../support/docs/blocks.js';
import { type Project, useWorkspace } from '../../support/docs/installation.js';
import { NPM_11, NPM_12 } from '../../support/system/package-managers.js';

const INSTALL_PAGE = 'docs/guides/install.md';
const INSTALL = findInlineCommand(INSTALL_PAGE, 'npm install --global ');

vi.setConfig({ testTimeout: 600_000 });

const workspace = useWorkspace();

async function expectLaterCommitToInstall(project: Project): Promise<void> {
  await project.run(workspace.insertUrl(INSTALL, `#${await workspace.tagLaterCommit()}`));
  const packages = (await project.run('npm root --global')).trim();
  expect(readdirSync(packages)).toEqual(['rollcall']);
  expect(readFileSync(join(packages, 'rollcall', 'LICENSE'), 'utf8')).toMatch(/later\n$/);
  await project.run(findInlineCommand(INSTALL_PAGE, 'npm install "$(npm root'));
  await project.expectReadmeToWork('rollcall dev');
}

test('npm 11 installs a git URL globally, and a later commit replaces that installation', async () => {
  const project = workspace.createProject(NPM_11);
  await project.run(workspace.insertUrl(INSTALL));
  expect(await project.run('rollcall agent --help')).toContain('--services');
  await expectLaterCommitToInstall(project);
});

// npm 12 prepares its clone without `--global`, so git.test.ts covers its build.
test('npm 12 installs a tag of a git URL globally', () =>
  expectLaterCommitToInstall(workspace.createProject(NPM_12)));
