/** Public API of `rollcall/testing`. Importing it has no side effects. */
export {
  startTestCluster,
  type TestCluster,
  type TestClusterOptions,
  type TestMember,
  type TestMemberState,
} from './cluster.js';
