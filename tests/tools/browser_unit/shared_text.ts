/**
 * A shared link with two elections, a partition, a membership change and a restart. A change in the
 * behaviour of the core or simulator invalidates it. Then copy the new text from tape_test.ts.
 */
export const sharedText: string =
  "1-7-5-1-0-n5c--p3uw_5_x~3D~C3~BC.kdw_5.a48s_6.s2bc_1_2.l0_4_3.h4mo.rrs_5-8w1r3e";
