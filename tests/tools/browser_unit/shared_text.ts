/**
 * What somebody shared: two elections, a split, a change of the members and a node that came back.
 * Where the core or the world does something else than it did, such links open no longer: then this
 * is to be made anew, which the test that plays it does.
 */
export const sharedText: string =
  "1-7-5-1-0-n5c--p3uw_5_x~3D~C3~BC.kdw_5.a48s_6.s2bc_1_2.l0_4_3.h4mo.rrs_5-8w1r3e";
