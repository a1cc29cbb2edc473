/** The pages of the documentation. The bundler fills the list: see scripts/ui-documents.mjs. */

export interface DocumentEntry {
  /** The path below `docs/` without its extension, such as "guides/dns". */
  readonly name: string;
  readonly title: string;
  /** The section of docs/README.md that lists the page. */
  readonly group: string;
  load(): Promise<{ readonly html: string }>;
}

export const DOCUMENTS: readonly DocumentEntry[] = [];
