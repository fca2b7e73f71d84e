/** Matches text between backticks. A MySQL statement in it can quote its own identifiers so. */
const CODE_SPAN = /`((?:[^`]|(?<=[\s(.,=])`[\w$-]+`)*)`/;

/** Splits a text from the server into parts. Those at odd positions are code. */
export const splitCodeSpans = (text: string) => text.split(CODE_SPAN);
