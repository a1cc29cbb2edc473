/**
 * Buttons that export nodes to a file and import them, in the format of `rollcall tree export` and
 * `rollcall tree import`.
 */

import { useSignal } from '@preact/signals';
import { FileButton } from './form-controls.js';
import { showToast } from './toasts.js';

/** Loads the import and export code lazily, when a button is pressed. */
const loadImportExport = () => import('./value-import-export.js');

function showError(error: unknown): void {
  showToast({ text: (error as Error).message, isError: true });
}

export function ExportButton({ path }: { readonly path: string }) {
  const isExporting = useSignal(false);
  const runExport = async () => {
    isExporting.value = true;
    await loadImportExport()
      .then(({ exportValues }) => exportValues(path))
      .catch(showError);
    isExporting.value = false;
  };
  return (
    <button type="button" disabled={isExporting.value} onClick={runExport}>
      {isExporting.value ? 'Exporting …' : 'Export'}
    </button>
  );
}

export function ImportButton() {
  const importFile = (file: File) =>
    void loadImportExport().then(
      ({ confirmImport }) => confirmImport(file).catch(showError),
      showError,
    );
  return <FileButton text="Import" ariaLabel="Import nodes from a file" onFile={importFile} />;
}
