/** Creates the npm tarball as it would be published, from the build that the tests use. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export interface Packed {
  readonly filename: string;
  readonly size: number;
  readonly files: readonly { readonly path: string }[];
}

/** Runs `npm pack` into `dir`, without lifecycle scripts or network access. */
export async function pack(folder: string): Promise<Packed> {
  const asked = ['pack', '--json', '--offline', '--ignore-scripts', '--pack-destination', folder];
  const { stdout } = await promisify(execFile)('npm', asked, { cwd: ROOT });
  return (JSON.parse(stdout) as Packed[])[0]!;
}
