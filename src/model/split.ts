/** Two versions of a service that run side by side, and how many of the users each one has. */
export interface Split {
  readonly tag: string;
  readonly value: string;
  /** Per cent of the users, 0 to 100, at most two decimals. */
  readonly weight: number;
  /** Who is in the share first: new for each split. */
  readonly seed: string;
}
