/**
 * ZooKeeper protocol constants: operation codes, the reserved xids of events and pings, and event
 * types.
 */

export const CREATE = 1;
export const DELETE = 2;
export const EXISTS = 3;
export const GET_DATA = 4;
export const SET_DATA = 5;
export const GET_ACL = 6;
export const SET_ACL = 7;
export const GET_CHILDREN = 8;
export const SYNC = 9;
export const PING = 11;
export const GET_CHILDREN_2 = 12;
export const CHECK = 13;
export const MULTI = 14;
export const CREATE_2 = 15;
export const RECONFIG = 16;
export const CHECK_WATCHES = 17;
export const REMOVE_WATCHES = 18;
export const CREATE_CONTAINER = 19;
export const CREATE_TTL = 21;
export const MULTI_READ = 22;
export const AUTH = 100;
export const SET_WATCHES = 101;
export const SASL = 102;
export const GET_EPHEMERALS = 103;
export const GET_ALL_CHILDREN_NUMBER = 104;
export const SET_WATCHES_2 = 105;
export const ADD_WATCH = 106;
export const WHO_AM_I = 107;
export const CLOSE_SESSION = -11;

/** The operation code of an error result in a multi response. */
export const FAILED = -1;

/** Reserved xids: this one marks a watch event, and `PING_XID` the response to a ping. */
export const EVENT_XID = -1;
export const PING_XID = -2;

/** ZooKeeper's codes for the types of watch event. */
export const EVENT_TYPES = {
  created: 1,
  deleted: 2,
  dataChanged: 3,
  childrenChanged: 4,
} as const;

export type EventType = keyof typeof EVENT_TYPES;
