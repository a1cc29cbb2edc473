/** Packs the Helm chart. A chart archive is a compressed directory, so Helm is not needed. */
import { execFileSync } from 'node:child_process';
import { cpSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { root } from '../staleness.mjs';

/** Writes the archive to `outDir`, and returns its path. */
export function packChart(outDir, version) {
  const file = join(outDir, `rollcall-${version}-chart.tgz`);
  // The directory in the archive has the chart's name.
  const copy = join(outDir, 'rollcall');
  cpSync(join(root, 'cluster', 'helm'), copy, { recursive: true });
  // GNU tar takes a drive letter for a host name. The variable keeps macOS from adding `._` files.
  const env = { ...process.env, COPYFILE_DISABLE: '1' };
  execFileSync('tar', ['-czf', basename(file), 'rollcall'], { cwd: outDir, env });
  rmSync(copy, { recursive: true });
  return file;
}
