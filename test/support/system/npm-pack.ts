/** Creates the npm tarball as it would be published, from the build that the tests use. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

export interface PackResult {
  readonly filename: string;
  readonly size: number;
  readonly files: readonly { readonly path: string }[];
}

/** Runs `npm pack` into `dir`, without lifecycle scripts or network access. */
export async function pack(dir: string): Promise<PackResult> {
  const args = ['pack', '--json', '--offline', '--ignore-scripts', '--pack-destination', dir];
  const { stdout } = await promisify(execFile)('npm', args, { cwd: ROOT });
  // npm 11 prints an array, and npm 12 an object with the package names as keys.
  return Object.values<PackResult>(JSON.parse(stdout))[0]!;
}
