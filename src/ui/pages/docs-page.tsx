/** The Documentation page. The documents are part of the source release, so it gives their paths. */
import { Command } from '../components/cli-command.js';

const DOCUMENTS = [
  ['All documents', 'docs/README.md'],
  ['Day-to-day operations and this web UI', 'docs/operations/operating.md'],
  ['Members, upgrades and failures', 'docs/operations/clustering.md'],
  ['Backup and restore', 'docs/operations/backup.md'],
  ['Tokens and roles', 'docs/operations/access-control.md'],
  ['Health checks', 'docs/guides/health-checks.md'],
  ['Rollouts and traffic splits', 'docs/guides/rollouts.md'],
  ['Metrics and alerts', 'docs/reference/metrics.md'],
  ['REST API', 'docs/reference/http.md'],
  ['Error codes', 'docs/reference/errors.md'],
] as const;

export function DocsPage() {
  return (
    <>
      <h1>Documentation</h1>
      <section>
        <h2>Guides, in the Rollcall repository</h2>
        <dl class="properties card">
          {DOCUMENTS.map(([topic, path]) => (
            <div key={path}>
              <dt>{topic}</dt>
              <dd class="code">{path}</dd>
            </div>
          ))}
        </dl>
      </section>
      <section>
        <h2>Command line</h2>
        <Command text="rollcall help --all" />
      </section>
    </>
  );
}
