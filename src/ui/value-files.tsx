/**
 * Buttons that export nodes to a file and import them, in the format of `rollcall tree export` and
 * `rollcall tree import`.
 */

import { useSignal } from '@preact/signals';
import { FileButton } from './fields.js';
import { tell } from './toasts.js';

/** Loads the import and export code lazily, when a button is pressed. */
const load = () => import('./value-import-export.js');

function told(error: unknown): void {
  tell({ text: (error as Error).message, isTrouble: true });
}

export function ExportButton({ path }: { readonly path: string }) {
  const isReading = useSignal(false);
  const run = async () => {
    isReading.value = true;
    await load()
      .then(({ exportValues }) => exportValues(path))
      .catch(told);
    isReading.value = false;
  };
  return (
    <button type="button" disabled={isReading.value} onClick={run}>
      {isReading.value ? 'Exporting …' : 'Export'}
    </button>
  );
}

export function ImportButton() {
  const read = (file: File) =>
    void load().then(({ askImport }) => askImport(file).catch(told), told);
  return <FileButton text="Import" name="Import nodes from a file" take={read} />;
}
