/**
 * Public API of `rollcall/testing`. Importing it has no side effects.
 *
 * @module rollcall/testing
 */
export {
  startTestCluster,
  type TestCluster,
  type TestClusterOptions,
  type TestMember,
  type TestMemberState,
} from './cluster.js';
