/** The simulation divides every size by this number. */
export const SCALE = 32;

/** The simulated bytes that stand for one mebibyte. */
export const MIB = 2 ** 20 / SCALE;
