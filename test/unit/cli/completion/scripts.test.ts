import { describe, expect, it } from 'vitest';
import { completionScript, SHELLS } from '../../../../src/cli/commands/completion.js';

describe.each(SHELLS)('%s completion script', (shell) => {
  it('the completion script passes the typed words to the hidden __complete command', () => {
    expect(completionScript(shell)).toContain('__complete -- ');
  });
});
