import { describe, expect, it } from 'vitest';
import { completionScript, SHELLS } from '../../../../src/cli/commands/completion.js';

describe.each(SHELLS)('%s', (shell) => {
  it('asks what fits with the words as they were typed', () => {
    expect(completionScript(shell)).toContain('__complete -- ');
  });
});
