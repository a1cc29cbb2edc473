/**
 * Injects corruption that checksums cannot detect: changes one row of a stored state and updates
 * the stored digest to match. Only a comparison with other members reveals it.
 */
import { ByteWriter } from '../../../src/common/codec/byte-buffer.js';
import { decodeRow, writeRowValue } from '../../../src/common/codec/checkpoint-row.js';
import { LoadingTree } from '../../../src/server/member/replica/startup-recovery.js';
import type { Row, StateDatabase } from '../../../src/server/storage/state-database.js';

/** Changes the data of one node in the stored state, and returns that node's path. */
export async function divergeState(database: StateDatabase): Promise<string> {
  const view = await database.view();
  await view.close();
  const { meta } = view;
  if (meta === undefined) throw new Error('there is no checkpoint to damage');
  const treeLoader = new LoadingTree(meta.snapshot.index, {});
  let corruption: { readonly row: Row; readonly path: string } | undefined;
  for await (const rows of database.rows()) {
    const updatedRows = rows.map((row) => {
      corruption ??= corruptNodeRow(row);
      return corruption?.row[0] === row[0] ? corruption.row : row;
    });
    treeLoader.add(updatedRows);
  }
  if (corruption === undefined) throw new Error('there is no node with data');
  const digest = treeLoader.finish();
  if (digest === '' || digest === meta.digest)
    throw new Error('the corruption did not change the state digest');
  await database.write([{ puts: [corruption.row], deletes: [] }], {
    durable: true,
    meta: { ...meta, digest },
  });
  return corruption.path;
}

function corruptNodeRow([key, value]: Row):
  | { readonly row: Row; readonly path: string }
  | undefined {
  const node = decodeRow({ key, value });
  if (node?.table !== 'node' || node.data.length === 0) return undefined;
  const data = node.data.slice();
  data[0]! ^= 1;
  const writer = new ByteWriter();
  writeRowValue({ ...node, data }, writer);
  return { row: [key, writer.finish().slice()], path: node.path };
}
