import { useState } from "react";

/**
 * What something was when a form was opened. A form that holds a copy of a thing names that version, and not the one that the page has
 * heard of since: else it would undo what somebody changed meanwhile.
 */
export const useFirst = <T>(value: T): T => useState(() => value)[0];
