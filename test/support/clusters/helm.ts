/** Renders the Helm chart. */
import { execFileSync, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseAllDocuments } from 'yaml';
import { installFromConda } from '../consul/programs.js';

export const CHART_DIR = fileURLToPath(new URL('../../../cluster/helm', import.meta.url));

export interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: object;
  readonly data?: Readonly<Record<string, string>>;
}

const isInstalled = (program: string) => spawnSync(program, ['--help']).status === 0;

/** Returns the installed Helm, or installs it into `dir`. Returns undefined if it cannot. */
export async function findHelm(dir: string): Promise<string | undefined> {
  if (isInstalled('helm')) return 'helm';
  if (!isInstalled('micromamba')) return undefined;
  return (await installFromConda(dir, 'kubernetes-helm', '4.2.0', 'helm'))[0];
}

/** Runs `helm template` for the namespace `here`. Throws Helm's error. */
export function renderChart(
  helm: string,
  values: object,
  release: string,
  chart: string,
): Manifest[] {
  const args = ['template', release, chart, '--namespace=here', '--values=-'];
  const input = JSON.stringify(values);
  const text = execFileSync(helm, args, { input, encoding: 'utf8', stdio: 'pipe' });
  return parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
}
