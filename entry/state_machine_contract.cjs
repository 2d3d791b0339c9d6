module.exports = require("#built/state_machine_contract");
