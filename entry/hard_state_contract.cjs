module.exports = require("#built/hard_state_contract");
